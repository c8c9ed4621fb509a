#!/usr/bin/env python3
"""Updates a swarm again and again while notes are written, then offers it broken and forged releases.

PAGI names the installed build, and --other a second one. Without that, the second is the first with a byte added.
Linux only, since it looks at which file each node runs.
"""

import argparse
import hashlib
import itertools
import json
import pathlib
import subprocess
import threading
import time

from swarm_nodes import Swarm, Unreachable, program

DEADLINE_S = 400
PASSES_TRIAL = '[ "$1" = update ] && exit 0'
# What is wrong, where it must be caught, and a shell script that has the fault.
BROKEN = [
    ("fails on the copy", "trial", "exit 1"),
    ("rewrites the store", "compatibility", 'echo other > "$4/pagi.redb"'),
    ("ends at its start", "health", PASSES_TRIAL + "; exit 1"),
    ("never answers", "health", PASSES_TRIAL + "; exec sleep 1000"),
]


def pagi(node, *arguments):
    done = subprocess.run([node.program, "--json", "--data-dir", node.folder, *arguments], capture_output=True)
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def until(nodes, holds):
    """Waits until the update status of each node is as wanted."""
    deadline = time.monotonic() + DEADLINE_S
    for node in nodes:
        while True:
            try:
                if holds(seen := node.get("/updates")):
                    break
            except Unreachable as error:
                seen = error
            assert node.is_up() and time.monotonic() < deadline, f"{node.name}: {seen}; {node.last_words()}"
            time.sleep(0.3)


def all_run(nodes, build):
    """Checks the bytes of the running program, which is a child of the launcher after an update."""
    wanted = hashlib.sha256(build.read_bytes()).digest()
    for node in nodes:
        pid = node.process.pid
        pid = (pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split() or [pid])[0]
        assert hashlib.sha256(pathlib.Path(f"/proc/{pid}/exe").read_bytes()).digest() == wanted, node.name
        assert node.get("/status")["did"] == node.did


def write_notes(nodes, acknowledged, stop):
    for number, node in enumerate(itertools.cycle(nodes)):
        if stop.wait(2 / len(nodes)):
            return
        try:
            node.post(f"/memory/{node.twin_id}", {"role": "user", "content": f"note {number}"})
            acknowledged[node].add(f"note {number}")
        except Unreachable:
            pass


def forge(swarm):
    """The last node claims a version that the publisher never signed."""
    *others, forger = swarm.nodes
    pagi(forger, "update", "off")
    state = json.loads((others[0].folder / "updates/state.json").read_text())
    state["policy"] = {}
    state["releases"][0]["body"].update(version="99.0.0", serial=2**60)
    forger.kill()
    (forger.folder / "updates/state.json").write_text(json.dumps(state))
    swarm.restart([forger])
    until(others, lambda status: status["forgeries"] > 0)
    assert all(node.get("/updates")["available"] != "99.0.0" for node in others)
    print(f"a forged release was refused by all {len(others)} nodes it was offered to")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--other", type=pathlib.Path)
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--updates", type=int, default=20)
    options = parser.parse_args()
    with Swarm(program(None), options.nodes, bootstraps=options.nodes) as swarm:
        nodes, publisher = swarm.nodes, swarm.nodes[0]
        builds = [pathlib.Path(swarm.program), options.other or swarm.folder / "other"]
        if not options.other:
            builds[1].write_bytes(builds[0].read_bytes() + b"\0")
        swarm.start()
        swarm.wait_for_union(120)
        for node in nodes:
            pagi(node, "update", "trust", publisher.did, "--auto")
        acknowledged, stop = {node: set() for node in nodes}, threading.Event()
        writer = threading.Thread(target=write_notes, args=(nodes, acknowledged, stop), daemon=True)
        writer.start()
        for number in range(1, options.updates + 1):
            start, version, build = time.monotonic(), f"10.{number}.0", builds[number % 2]
            pagi(publisher, "update", "publish", build, version)
            if is_killed := number % 5 == 0:
                until(nodes[-1:], lambda status: version in (status["pending"], status["current"]))
                nodes[-1].kill()
                swarm.restart(nodes[-1:])
            until(nodes, lambda status: status["current"] == version)
            all_run(nodes, build)
            print(f"{version} runs everywhere after {time.monotonic() - start:.0f} s"
                  + is_killed * ", with a kill -9 on the way", flush=True)
        for number, (fault, stage, script) in enumerate(BROKEN):
            (swarm.folder / "broken").write_text(f"#!/bin/sh\n{script}\n")
            pagi(publisher, "update", "publish", swarm.folder / "broken", f"11.{number}.0")
            until(nodes, lambda status: (status["rejected"] or {}).get("version") == f"11.{number}.0")
            assert all(node.get("/updates")["rejected"]["stage"] == stage for node in nodes), fault
            all_run(nodes, build)
            print(f"a build that {fault} was rolled back by every node", flush=True)
        forge(swarm)
        all_run(nodes, build)
        stop.set()
        writer.join()
        swarm.wait_for_union(120)
        for node, notes in acknowledged.items():
            kept = {entry["content"] for entry in node.get(f"/memory/{node.twin_id}?limit=1000")}
            assert notes and notes <= kept, f"{node.name} lost {notes - kept}"
        print(f"all {sum(map(len, acknowledged.values()))} acknowledged notes are there, and the swarm is whole")


if __name__ == "__main__":
    main()
