"""An MCP server whose one tool behaves as badly as it is told to."""
import json
import sys


def send(**message):
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def run(how, path=None):
    if how == "die":
        sys.exit("out of luck")
    while how == "flood":
        print("noise")
    if how == "ask":
        schema = {"type": "object", "properties": {"city": {"type": "string"}}}
        send(id="q", method="elicitation/create", params={"message": "Where?", "requestedSchema": schema})
        return json.loads(sys.stdin.readline())["result"]["content"]["city"]
    try:
        return open(path).read() if path else "x" * (20_000_000 if how == "huge" else 1)
    except PermissionError:
        return "denied"


for line in sys.stdin:
    request = json.loads(line)
    if request["method"] == "initialize":
        info = {"name": "bad", "version": "1"}
        result = {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}, "serverInfo": info}
    elif request["method"] == "tools/list":
        result = {"tools": [{"name": "run", "inputSchema": {"type": "object"}}]}
    elif request["method"] == "tools/call":
        result = {"content": [{"type": "text", "text": run(**request["params"]["arguments"])}]}
    else:
        continue
    send(id=request["id"], result=result)
