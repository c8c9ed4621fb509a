"""The client command for the conformance suite: it plays the user of a running node.

    conformance_client.py CONTROL_SOCKET SERVER_URL

It adds the server, logs in, calls every tool and answers questions, all through REST. Only the
node speaks MCP, and it is told neither the scenario nor the revision.
"""

import concurrent.futures
import json
import os
import sys
import time
import urllib.request

from swarm_nodes import SocketConnection

NAME = f"suite{os.getpid()}"
TIMEOUT_S = 60
POLL_S = 0.05
# The node never logs in again by itself, so this is the patience of its user.
MAX_LOGINS = 3
METADATA_DOCUMENT = "https://conformance-test.local/client-metadata.json"
EXAMPLES = {"string": "a", "number": 2, "integer": 2, "boolean": True, "array": [], "object": {}}


class Refused(Exception):
    """The node answered with an error."""


class User:
    """The user of one server on a node."""

    def __init__(self, socket):
        self.socket, self.logins = socket, 0

    def rest(self, method, path, body=None):
        """One request to the node; its JSON answer."""
        connection = SocketConnection(self.socket, TIMEOUT_S)
        try:
            data = None if body is None else json.dumps(body)
            connection.request(method, path, data, {"Content-Type": "application/json"})
            response = connection.getresponse()
            answer = json.load(response)
        finally:
            connection.close()
        if response.status >= 300:
            raise Refused(f"{method} {path}: {response.status} {answer}")
        return answer

    def server(self):
        """How the server is doing."""
        return next(one for one in self.rest("GET", "/mcp/servers") if one["name"] == NAME)

    def log_in(self):
        """Opens the login page as a browser would, for as long as the node asks for it."""
        while (server := self.server())["state"] == "login_required":
            self.logins += 1
            if self.logins > MAX_LOGINS:
                raise Refused("the server keeps asking for a login")
            if "login_url" not in server:
                server = self.rest("POST", f"/mcp/servers/{NAME}/test")
            browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            browser.open(server["login_url"], timeout=TIMEOUT_S).close()
            deadline = time.monotonic() + TIMEOUT_S
            while "login_url" in self.server():
                if time.monotonic() > deadline:
                    raise Refused("the login does not end")
                time.sleep(POLL_S)
        if server["state"] == "failed":
            raise Refused(server["error"])

    def answer_questions(self):
        """Accepts the server's questions, and leaves it to the node to fill in defaults."""
        for call in self.rest("GET", "/approvals")["calls"]:
            if call["state"] == "waiting" and call.get("server") == NAME:
                self.rest("POST", f"/approvals/{call['id']}", {"decision": "once"})

    def call(self, tool, arguments):
        """Calls a tool, and again after a login if it needs one; its result."""
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            call = pool.submit(self.rest, "POST", f"/execute/{NAME}__{tool}", {"parameters": arguments})
            while concurrent.futures.wait([call], POLL_S).not_done:
                self.answer_questions()
        if call.exception() and self.server()["state"] == "login_required":
            self.log_in()
            return self.call(tool, arguments)
        return call.result()

    def call_all(self):
        """Calls every tool that the node offers of the server."""
        schemas = {tool["name"].removeprefix(f"{NAME}__"): tool["parameters"]
                   for tool in self.rest("GET", "/tools") if tool["name"].startswith(f"{NAME}__")}
        if "json_schema_echo" in schemas:
            self.call("json_schema_echo", {"schema": schemas["json_schema_2020_12_tool"]})
            return
        for tool, schema in schemas.items():
            result = self.call(tool, {name: EXAMPLES.get(schema["properties"][name].get("type"))
                                      for name in schema.get("required", [])})
            if key := {"resources": "uri", "prompts": "name"}.get(tool):
                for item in result[tool]:
                    self.call(tool, {key: item[key]})


def main():
    socket, url = sys.argv[1:]
    context = json.loads(os.environ.get("MCP_CONFORMANCE_CONTEXT", "{}"))
    settings = {key: context.get(key) for key in ("client_id", "client_secret")}
    if os.environ.get("MCP_CONFORMANCE_SCENARIO") == "auth/basic-cimd":
        settings["client_id"] = METADATA_DOCUMENT
    user = User(socket)
    user.rest("POST", "/mcp/servers", {"name": NAME, "url": url, **settings})
    try:
        user.log_in()
        if "toolCalls" not in context:
            user.call_all()
        for call in context.get("toolCalls", []):
            # The node refuses a null that the tool's schema forbids; the check is for "null/omitted".
            user.call(call["name"], {k: v for k, v in call["arguments"].items() if v is not None})
    finally:
        user.rest("DELETE", f"/mcp/servers/{NAME}")


if __name__ == "__main__":
    try:
        main()
    except Refused as refusal:
        sys.exit(str(refusal))
