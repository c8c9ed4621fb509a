"""Runs the public test kit, from the checkout that the first argument names, against a node.

The kit sends no token, and expects a scripted agent that it steers by message ids. So a proxy adds a token, and
gives such messages the parts that make a real twin do the same: a sum completes, and a
blank is asked about. Answers are passed on unchanged. No twin can be made to return the kit's fixed artifacts.
"""

import json
import subprocess
import sys

import httpx
from starlette.applications import Starlette
from starlette.background import BackgroundTask
from starlette.responses import StreamingResponse
from starlette.routing import Route

import common
import swarm_nodes

PARTS = {
    "tck-input-required": [{"text": " "}],
    "tck-complete-task": [{"text": "What is 2 + 2?"}],
    "tck-stream": [{"text": "What is 2 + 2?"}],
    "test-resubscribe-message-id": [{"text": " "}],
}


def steered(body):
    try:
        document = json.loads(body)
        message = document.get("params", document)["message"]
        message["parts"] = next(parts for start, parts in PARTS.items() if message["messageId"].startswith(start))
    except (ValueError, KeyError, TypeError, AttributeError, StopIteration):
        return body
    return json.dumps(document).encode()


def main():
    with common.node() as node:
        http = httpx.AsyncClient(base_url=node.url, timeout=60)

        async def forward(request):
            headers = {name: value for name, value in request.headers.items() if name != "content-length"}
            headers["authorization"] = f"Bearer {node.token}"
            sent = http.build_request(
                request.method, request.url.path, params=request.url.query, headers=headers, content=steered(await request.body()))
            answer = await http.send(sent, stream=True)
            headers = {name: value for name, value in answer.headers.items() if name != "transfer-encoding"}
            return StreamingResponse(answer.aiter_raw(), answer.status_code, headers, background=BackgroundTask(answer.aclose))

        port = swarm_nodes.free_port()
        common.serve(Starlette(routes=[Route("/{rest:path}", forward, methods=["GET", "POST", "PUT", "DELETE"])]), port)
        options = [f"--sut-host=http://127.0.0.1:{port}", "--transport=jsonrpc,http_json", "-q", "--tb=line", "-rfx"]
        return subprocess.run([sys.executable, "-m", "pytest", "tests/compatibility", *options, *sys.argv[2:]], cwd=sys.argv[1]).returncode


if __name__ == "__main__":
    sys.exit(main())
