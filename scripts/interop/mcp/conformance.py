"""Runs the official MCP conformance suite against our server and our client.

    cargo build --workspace --bins --example conformance_fixture
    PAGI=target/debug/pagi scripts/interop/mcp/run.sh conformance [PATTERN]

PATTERN is a regular expression for "SIDE CLAIM SCENARIO". The fixture is looked for in `examples`
beside PAGI, unless MCP_FIXTURE names it. Prints a Markdown table, and exits with 1 if a scenario
fails. A warning counts as a failure, and a scenario that checks nothing as skipped.
"""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import select
import shlex
import socket
import socketserver
import subprocess
import sys
import threading

from servers import Host
from swarm_nodes import Swarm, program

REVISIONS = ["2025-11-25", "2026-07-28"]
TASKS = "tasks extension"
FIXTURE, NODE, CLIENT = "server (fixture)", "server (node)", "client"
# The guard of the control API checks Host and Origin, and the fixture has none.
NODE_ONLY = {"dns-rebinding-protection"}
# These need no prompts, resources or tools of given names.
ON_NODE = NODE_ONLY | {
    "server-initialize", "server-session-lifecycle", "ping", "tools-list",
    "server-sse-multiple-streams", "http-header-validation", "input-required-result-unsupported-methods",
}
TIMEOUT_S = 90


class Relay(socketserver.StreamRequestHandler):
    """Passes bytes to the node and back, and adds the bearer token, which the suite cannot send."""

    # Unbuffered, so that `select` sees all that is unread.
    rbufsize = 0

    def handle(self):
        host, port = self.server.node.control.split(":")
        with contextlib.suppress(ConnectionError), socket.create_connection((host, port)) as node:
            while True:
                ready, _, _ = select.select([node, self.request], [], [])
                to, data = (self.request, node.recv(65536)) if node in ready else (node, self.read_request())
                if not data:
                    return
                to.sendall(data)

    def read_request(self):
        """The next request with the token added; empty once the suite has hung up."""
        head = b""
        while (line := self.rfile.readline()).strip():
            head += line
        if not line:
            return b""
        length = re.search(rb"(?im)^content-length:\s*(\d+)", head)
        body = self.request.recv(int(length[1]), socket.MSG_WAITALL) if length and int(length[1]) else b""
        return head + f"Authorization: Bearer {self.server.node.token}\r\n\r\n".encode() + body


@contextlib.contextmanager
def relay(node):
    """The address of a relay to the node's `/mcp`."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.node, server.daemon_threads = node, True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}/mcp"
        finally:
            server.shutdown()


@contextlib.contextmanager
def fixture(pagi):
    """The address of the running fixture."""
    path = os.environ.get("MCP_FIXTURE") or pathlib.Path(pagi).parent / "examples/conformance_fixture"
    if not os.access(path, os.X_OK):
        sys.exit(f"there is no {path}; build it with `cargo build --workspace --example conformance_fixture`")
    with subprocess.Popen([path], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().strip()
        finally:
            process.kill()


def plan():
    """The suite's scenarios: those to run as (side, claim, name), and the unclaimed ones by role."""
    runs, unclaimed = [], {}
    for role in ("server", "client"):
        listed = subprocess.check_output(["conformance", "list", f"--{role}"], text=True)
        scenarios = re.findall(r"- (\S+) \[(.*)\]", listed)
        if not scenarios:
            sys.exit(f"the suite lists no {role} scenarios")
        for name, tags in scenarios:
            claims = [revision for revision in REVISIONS if revision in tags]
            sides = [CLIENT]
            if role == "server":
                sides = [NODE] if name in NODE_ONLY else [FIXTURE, NODE] if name in ON_NODE else [FIXTURE]
                claims = [TASKS] if name.startswith("tasks-") else claims
            runs += [(side, claim, name) for side in sides for claim in claims]
            if not claims:
                unclaimed.setdefault(role, []).append(name)
    return sorted(runs), unclaimed


def run(targets, results, side, claim, name):
    """Runs one scenario: "passed", "failed" or "skipped"."""
    label = f"{side} {claim} {name}"
    folder = results / re.sub(r"\W+", "-", label)
    command = ["conformance", *targets[side], "--scenario", name, "-o", folder, f"--timeout={TIMEOUT_S * 1000}"]
    # The suite runs an extension at a given revision only when forced.
    command += ["--spec-version", REVISIONS[-1], "--force"] if claim == TASKS else ["--spec-version", claim]
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=2 * TIMEOUT_S)
    except subprocess.TimeoutExpired:
        print(f"{label}: the suite did not end", file=sys.stderr)
        return "failed"
    checks = [check for file in folder.rglob("checks.json") for check in json.loads(file.read_text())]
    faults = [f"{check['id']}: {check.get('errorMessage') or check['description']}"
              for check in checks if check["status"] in ("FAILURE", "WARNING")]
    if faults or done.returncode or not checks:
        said = [file.read_text() for file in folder.rglob("stderr.txt")]
        print(label, *(faults or [done.stderr[-500:]]), *said, sep="\n  ", file=sys.stderr)
        return "failed"
    own = [check["status"] for check in checks if not check["id"].startswith("wire-schema")]
    return "passed" if "SUCCESS" in own else "skipped"


def print_table(outcomes, unclaimed):
    """Prints one row for each side and claim."""
    rows = {}
    for (side, claim, name), outcome in outcomes.items():
        rows.setdefault((side, claim), {"passed": [], "failed": [], "skipped": []})[outcome].append(name)
    print("| side | revision or extension | passed | failed | skipped |\n|---|---|---|---|---|")
    for (side, claim), row in rows.items():
        failed, skipped = (", ".join(row[outcome]) or "–" for outcome in ("failed", "skipped"))
        print(f"| {side} | {claim} | {len(row['passed'])}/{sum(map(len, row.values()))} | {failed} | {skipped} |")
    for role, names in unclaimed.items():
        print(f"| {role} | not claimed | – | – | {', '.join(names)} |")


def main():
    pattern = sys.argv[1] if sys.argv[1:] else ""
    runs, unclaimed = plan()
    runs = [one for one in runs if re.search(pattern, " ".join(one))]
    if not runs:
        sys.exit(f"no scenario matches {pattern}")
    pagi = program(None)
    with fixture(pagi) as fixture_url, Swarm(pagi, 0) as swarm:
        node = Host(swarm, "node")
        swarm.start()
        driver = [sys.executable, pathlib.Path(__file__).with_name("conformance_client.py"), node.folder / "control.sock"]
        with relay(node) as node_url, concurrent.futures.ThreadPoolExecutor(2) as pool:
            targets = {
                FIXTURE: ["server", "--url", fixture_url],
                NODE: ["server", "--url", node_url],
                CLIENT: ["client", "--command", shlex.join(map(str, driver))],
            }
            outcomes = dict(zip(runs, pool.map(lambda one: run(targets, swarm.folder / "results", *one), runs)))
        print_table(outcomes, unclaimed)
        swarm.keep = "failed" in outcomes.values()
    return int(swarm.keep)


if __name__ == "__main__":
    sys.exit(main())
