#!/usr/bin/env python3
"""Kills the Master Orchestrator of a swarm of real processes again and again, then cuts the swarm in
two and heals it again and again, and reports the times.

    cargo build -p pagi && python3 scripts/mo-kills.py [path to pagi] [nodes] [kills] [cuts]

After each SIGKILL all other nodes must follow one new MO; the killed node is started again and must
follow it too. Between kills a lesson is taught and must reach every node.

In a cut every node keeps those of the other half away. Each half must follow an MO of its own and merge
a lesson that the other does not hear of; healed, all must follow one MO and have one head with both
lessons. Python's standard library only.
"""

import http.client
import json
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time

PAGI = sys.argv[1] if len(sys.argv) > 1 else "target/debug/pagi"
NODES = int(sys.argv[2]) if len(sys.argv) > 2 else 7
KILLS = int(sys.argv[3]) if len(sys.argv) > 3 else 20
CUTS = int(sys.argv[4]) if len(sys.argv) > 4 else 10
PATIENCE_S = 60


class Node:
    """A node process on loopback."""

    def __init__(self, folder, peers):
        self.folder = pathlib.Path(folder)
        self.folder.mkdir(exist_ok=True)
        command = [PAGI, "run", "--json", "--no-mdns", "--data-dir", str(folder)]
        command += ["--listen", "/ip4/127.0.0.1/tcp/0", "--control", "127.0.0.1:0"]
        for peer in peers:
            command += ["--bootstrap", peer.ready["listen"][0]]
        log = open(self.folder / "log.txt", "a")
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log)
        line = self.process.stdout.readline()
        if not line:
            raise SystemExit(f"a node ended: {(self.folder / 'log.txt').read_text()[-2000:]}")
        self.ready = json.loads(line)
        token = (self.folder / "token").read_text().strip()
        self.headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def call(self, method, path, body=None):
        connection = http.client.HTTPConnection(self.ready["control"].removeprefix("http://"), timeout=30)
        data = None if body is None else json.dumps(body)
        connection.request(method, path, data, self.headers)
        response = connection.getresponse()
        text = response.read()
        connection.close()
        if response.status == 404:
            return {}
        if response.status >= 300:
            raise SystemExit(f"{method} {path}: {response.status} {text!r}")
        return json.loads(text) if text else {}

    def teach(self, what):
        """Offers a lesson of a new twin; gives its CID. A node has one voice for each tool."""
        twin = self.call("POST", "/twins", {})["twin_id"]
        tool = re.sub(r"\W+", "_", what)
        delta = {"counts": [{"target": f"tool:{tool}", "helpful": 1, "harmful": 0}]}
        body = {"parameters": {"twin_id": twin, "critique": what, "delta": delta}}
        return self.call("POST", "/execute/hive_push", body)["cid"]

    def end(self, how):
        self.process.send_signal(how)
        self.process.wait(timeout=30)


def until(what, look):
    start = time.perf_counter()
    while True:
        seen, good = look()
        if good:
            return time.perf_counter() - start, seen
        if time.perf_counter() - start > PATIENCE_S:
            raise SystemExit(f"waited in vain for {what}: {seen}")
        time.sleep(0.05)


def one_mo(nodes, unlike=None):
    """All nodes follow one of them; not `unlike`."""

    def look():
        seen = [node.call("GET", "/mo") for node in nodes]
        dids = {answer["mo"] for answer in seen}
        (did,) = dids if len(dids) == 1 else (None,)
        here = any(node.ready["did"] == did for node in nodes)
        return sorted(map(str, dids)), here and did != unlike

    took, seen = until("one MO", look)
    return took, seen[0]


def same_head(nodes, *artifacts):
    def look():
        seen = [node.call("GET", "/playbook") for node in nodes]
        heads = {head for answer in seen for head in answer["heads"]}
        if len(heads) != 1:
            return heads, False
        wanted = [(node, artifact) for node in nodes for artifact in artifacts]
        states = [node.call("GET", f"/artifacts/{cid}").get("status") for node, cid in wanted]
        return (heads, states), all(state == "merged" for state in states)

    return until("one head", look)[0]


def kept_away(nodes, others, how):
    """Lets each of `nodes` keep `others` away, or not any more."""
    for node in nodes:
        for other in others:
            peer = other.ready["peer_id"]
            if how:
                node.call("POST", "/peers/bans", {"peer": peer})
            else:
                node.call("DELETE", f"/peers/bans/{peer}")


def cut(nodes, number):
    """Cuts the swarm in two and heals it; gives the times."""
    # Another cut each time, the first two nodes, which the others started by, in different halves.
    halves = [nodes[:1], nodes[1:2]]
    for n, node in enumerate(nodes[2:]):
        halves[(n + number) % 2].append(node)
    for one, other in (halves, halves[::-1]):
        kept_away(one, other, True)
    elected = max(one_mo(half)[0] for half in halves)
    lessons = [half[-1].teach(f"cut {number}, half {n}") for n, half in enumerate(halves)]
    merged = max(same_head(half, lesson) for half, lesson in zip(halves, lessons))
    for half, foreign in zip(halves, lessons[::-1]):
        if any(node.call("GET", f"/artifacts/{foreign}") for node in half):
            raise SystemExit("the cut leaks: a half knows a lesson of the other")
    for one, other in (halves, halves[::-1]):
        kept_away(one, other, False)
    start = time.perf_counter()
    one_mo(nodes)
    united = time.perf_counter() - start
    same_head(nodes, *lessons)
    joined = time.perf_counter() - start
    one_mo(nodes)
    print(
        f"cut {number}, {len(halves[0])} and {len(halves[1])} nodes: an MO in each half after {elected:.2f} s, "
        f"a lesson merged there after {merged:.2f} s; healed: one MO after {united:.2f} s, "
        f"one head with both lessons after {joined:.2f} s",
        flush=True,
    )
    return elected, merged, united, joined


def line(name, values):
    ordered = sorted(values)
    p99 = ordered[min(len(ordered) - 1, int(len(ordered) * 0.99))]
    print(f"| {name} | {ordered[len(ordered) // 2]:.2f} s | {p99:.2f} s | {ordered[-1]:.2f} s |")


def main():
    with tempfile.TemporaryDirectory() as root:
        folders = [pathlib.Path(root) / str(n) for n in range(NODES)]
        nodes = [Node(folders[0], [])]
        try:
            for folder in folders[1:]:
                nodes.append(Node(folder, nodes[:2]))
            took, mo = one_mo(nodes)
            print(f"{NODES} nodes follow one MO after {took:.2f} s")
            replaced, back, merged = [], [], []
            for kill in range(1, KILLS + 1):
                at = next(n for n, node in enumerate(nodes) if node.ready["did"] == mo)
                nodes[at].end(signal.SIGKILL)
                left = nodes[:at] + nodes[at + 1 :]
                took, new = one_mo(left, unlike=mo)
                replaced.append(took)
                nodes[at] = Node(folders[at], left[:2])
                back.append(one_mo(nodes)[0])
                mo = one_mo(nodes)[1]
                cid = left[kill % len(left)].teach(f"kill {kill} survived")
                merged.append(same_head(nodes, cid))
                print(
                    f"kill {kill}: a new MO on all others after {replaced[-1]:.2f} s, "
                    f"on the killed one after {back[-1]:.2f} s, a lesson on all after {merged[-1]:.2f} s",
                    flush=True,
                )
            times = [cut(nodes, number) for number in range(1, CUTS + 1)]
            if KILLS:
                print(f"\n| {NODES} nodes, {KILLS} kills | p50 | p99 | longest |\n|---|---|---|---|")
                line("new MO on all others", replaced)
                line("killed node back under it", back)
                line("a lesson merged and on all", merged)
            if CUTS:
                print(f"\n| {NODES} nodes, {CUTS} cuts in two | p50 | p99 | longest |\n|---|---|---|---|")
                names = ["an MO in each half", "a lesson merged in each half"]
                names += ["healed: one MO", "healed: one head everywhere, with both lessons"]
                for name, values in zip(names, zip(*times)):
                    line(name, values)
            valid = [node.call("GET", "/playbook/verify")["valid"] for node in nodes]
            print(f"history valid on {sum(valid)} of {len(nodes)} nodes")
        finally:
            for node in nodes:
                if node.process.poll() is None:
                    node.end(signal.SIGKILL)


main()
