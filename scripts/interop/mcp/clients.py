"""Shows that the official MCP clients reach a twin on another node: run.sh clients

The Python and the TypeScript client each call `ask_swarm` over Streamable HTTP and over stdio, in
both revisions. Without a rule the call waits for `pagi approve`; with one it goes straight through
and reports progress.
"""

import asyncio
import contextlib
import itertools
import json
import pathlib
import sys

import httpx2
from mcp import Client, StdioServerParameters
from mcp.client.streamable_http import streamable_http_client

from servers import Host, report
from swarm_nodes import Swarm, program

REVISIONS = ["2025-11-25", "2026-07-28"]
GOAL, ANSWER = {"goal": "Calculate 17 * 23"}, "391"


@contextlib.asynccontextmanager
async def python(revision, url=None, token=None, command=None):
    """Connects; yields the revision and tools it found, and a function that calls a tool."""
    async with httpx2.AsyncClient(headers={"Authorization": f"Bearer {token}"}, timeout=60) as http:
        if url:
            server = streamable_http_client(url, http_client=http)
        else:
            server = StdioServerParameters(command=command[0], args=command[1:])
        # "auto" asks the server with `server/discover`; naming the revision would skip that.
        async with Client(server, mode="legacy" if revision == REVISIONS[0] else "auto") as client:

            async def call(name, arguments):
                progress = []

                async def heard(step, *_):
                    progress.append(step)

                result = await client.call_tool(name, arguments, progress_callback=heard)
                return result.model_dump(mode="json", by_alias=True, exclude_none=True), progress

            tools = [tool.name for tool in (await client.list_tools()).tools]
            yield {"revision": client.protocol_version, "tools": tools}, call


@contextlib.asynccontextmanager
async def typescript(**options):
    """The same through client.mjs."""
    process = await asyncio.create_subprocess_exec(
        "node", pathlib.Path(__file__).with_name("client.mjs"), json.dumps(options),
        stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE)

    async def read():
        line = await process.stdout.readline()
        assert line, "client.mjs ended; its error is above"
        return json.loads(line)

    async def call(name, arguments):
        process.stdin.write(json.dumps({"name": name, "arguments": arguments}).encode() + b"\n")
        answer = await read()
        return answer["result"], answer["progress"]

    try:
        yield await read(), call
        process.stdin.close()
        assert await process.wait() == 0, "client.mjs did not close cleanly"
    finally:
        if process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.wait()


async def check(connection, revision, allowed, asker, worker_did):
    async with connection as (found, call):
        assert found["revision"] == revision, f"another revision: {found}"
        assert {"ask_swarm", "wait_for_approval"} <= set(found["tools"]), f"tools are missing: {found}"
        before = len(asker.get("/swarm/tasks")["asked"])
        result, progress = await call("ask_swarm", GOAL)
        if not allowed:
            approval = result.get("structuredContent", {}).get("approval_id")
            assert result.get("isError") and approval is not None, f"no approval was asked for: {result}"
            assert len(asker.get("/swarm/tasks")["asked"]) == before, "the task went out without approval"
            await asyncio.to_thread(asker.pagi, "approve", approval)
            result, _ = await call("wait_for_approval", {"id": approval})
        task = result.get("structuredContent", {})
        assert not result.get("isError") and ANSWER in task.get("output", ""), f"no answer: {result}"
        assert ANSWER in json.dumps(result["content"]), f"no answer as text: {result}"
        assert task["worker"]["twin"] == worker_did, f"not the other node's twin: {task}"
        assert len(asker.get("/swarm/tasks")["asked"]) == before + 1, "not exactly one task"
        if allowed:
            assert progress and progress == sorted(set(progress)), f"no rising progress: {progress}"


def main():
    with Swarm(program(None), 0) as swarm:
        asker, worker = Host(swarm, "asker"), Host(swarm, "worker", ["--accept-work"])
        swarm.start()
        swarm.wait_for_union(60)
        twins = worker.get("/swarm")["twins"]
        worker_did = next(twin["did"] for twin in twins if twin["twin_id"] == worker.twin_id)
        transports = {
            "HTTP": {"url": f"http://{asker.control}/mcp", "token": asker.token},
            "stdio": {"command": asker.command + ["mcp", "serve"]},
        }
        results = []
        for allowed in (False, True):
            if allowed:
                asker.pagi("approvals", "allow", "ask_swarm")
            for client, transport, revision in itertools.product((python, typescript), transports, REVISIONS):
                what = f"{client.__name__}, {transport}, {revision}, by {'rule' if allowed else 'approval'}"
                connection = client(revision=revision, **transports[transport])
                try:
                    asyncio.run(asyncio.wait_for(check(connection, revision, allowed, asker, worker_did), 90))
                    results.append(report(what, True))
                except Exception as error:
                    # The SDK wraps errors in exception groups.
                    while hasattr(error, "exceptions"):
                        error = error.exceptions[0]
                    results.append(report(what, False, repr(error)))
    print(f"{sum(results)} of {len(results)} checks passed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
