#!/usr/bin/env python3
"""Shows what pagi adds to an MCP tool call: scripts/bench_tools.py [--calls N]

The same call goes to the same kind of server from the Python `mcp` client over stdio, and through
`POST /execute/NAME` on a kept-alive connection. The two take turns, so that load on the machine
hits both. Fails if pagi takes more than 1.3 times as long at p50 or p99. PAGI names the binary.
"""

import argparse
import asyncio
import contextlib
import http.client
import json
import os
import pathlib
import random
import sys
import time

INTEROP = pathlib.Path(__file__).resolve().parent / "interop/mcp"
if "MCP_PACKAGES" not in os.environ:
    # run.sh installs the client and the servers.
    os.execv(INTEROP / "run.sh", ["run.sh", "../../bench_tools", *sys.argv[1:]])
sys.path.insert(0, str(INTEROP))

from mcp import Client, StdioServerParameters

from servers import Host
from swarm_nodes import Swarm, program, quantile

# Server, tool, arguments, and text that the result must have.
CASES = [
    ("time", "get_current_time", {"timezone": "Asia/Tokyo"}, "+09:00"),
    ("everything", "echo", {"message": "hello"}, "Echo: hello"),
]
WARM_UP, MAX_RATIO = 200, 1.3


async def measure(node, calls, server, tool, arguments, expected):
    """Milliseconds of each call: by the client alone, and through pagi."""
    headers = {"Authorization": f"Bearer {node.token}", "Content-Type": "application/json"}

    async def alone():
        return await client.call_tool(tool, arguments)

    async def through_pagi():
        body = json.dumps({"parameters": arguments}).encode()
        connection.request("POST", f"/execute/{server}__{tool}", body, headers)
        return json.load(connection.getresponse())

    times = {alone: [], through_pagi: []}
    # "legacy" opens with `initialize` as pagi does, so both servers speak the same revision.
    async with Client(StdioServerParameters(command=f"mcp-server-{server}"), mode="legacy") as client:
        with contextlib.closing(http.client.HTTPConnection(node.control, timeout=60)) as connection:
            for _ in range(WARM_UP + calls):
                # In random order, so that neither always runs while the other cleans up.
                for call in random.sample(list(times), 2):
                    start = time.perf_counter()
                    result = await call()
                    times[call].append((time.perf_counter() - start) * 1000)
                    assert expected in str(result), f"{call.__name__}: {result}"
    return [taken[WARM_UP:] for taken in times.values()]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--calls", type=int, default=3000, help="of each tool, each way")
    calls, ratios = parser.parse_args().calls, []
    with Swarm(program(None), 0) as swarm:
        node = Host(swarm, "node")
        swarm.start()
        for server, tool, *rest in CASES:
            node.add(server)
            times = asyncio.run(measure(node, calls, server, tool, *rest))
            for percent in (50, 99):
                alone, pagi = (quantile(taken, percent / 100) for taken in times)
                ratios.append(pagi / alone)
                print(f"{tool:16} p{percent}: Python client {alone:6.2f} ms, pagi {pagi:6.2f} ms, "
                      f"ratio {ratios[-1]:.2f}", flush=True)
    print(f"{calls} calls each; largest ratio {max(ratios):.2f} (at most {MAX_RATIO})")
    return 0 if max(ratios) <= MAX_RATIO else 1


if __name__ == "__main__":
    sys.exit(main())
