#!/usr/bin/env python3
"""What a build costs while nothing is configured, as ratios to an earlier build of the same profile. Linux only.

    scripts/bench_weight.py --baseline OLD_PAGI [--rounds 15]

Compares the program's size, the time until a node is ready, its memory once it leads itself and after a goal,
and the demo.
The two builds take turns, and each figure is a median. PAGI names the build under test.
"""

import argparse
import os
import statistics
import subprocess
import time

from swarm_nodes import MIB, Swarm, program

DEMO_EVERY = 3
GOAL = "How full is the disk?"


def evict(pagi):
    """Takes the program out of the page cache: how much of it counts as resident depends on how it got there."""
    with open(pagi, "rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def idle(pagi):
    with Swarm(pagi, 1) as swarm:
        swarm.start()
        node = swarm.nodes[0]
        while not node.get("/mo").get("mo"):
            time.sleep(0.05)
        memory = node.memory()
        node.post(f"/interact/{node.twin_id}", {"goal": GOAL})
        used = node.memory()
        return {
            "start, ms": node.ready_s * 1000,
            "resident memory, MiB": memory["rss"] / MIB,
            "anonymous memory, MiB": memory["anonymous"] / MIB,
            "resident after a goal": used["rss"] / MIB,
            "anonymous after a goal": used["anonymous"] / MIB,
        }


def demo(pagi):
    start = time.perf_counter()
    subprocess.run([pagi, "demo", "--json"], check=True, capture_output=True)
    return {"demo, s": time.perf_counter() - start}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--baseline", required=True)
    parser.add_argument("--rounds", type=int, default=15)
    options = parser.parse_args()
    builds = program(options.baseline), program(None)
    for pagi in builds:
        evict(pagi)
    figures = [{"size, MiB": [os.path.getsize(pagi) / MIB]} for pagi in builds]
    for turn in range(options.rounds):
        for pagi, seen in zip(builds, figures):
            for name, value in (idle(pagi) | (demo(pagi) if turn % DEMO_EVERY == 0 else {})).items():
                seen.setdefault(name, []).append(value)
    print(f"{'':22}{'before':>9}{'now':>9}{'ratio':>7}")
    for name in figures[0]:
        before, now = (statistics.median(seen[name]) for seen in figures)
        print(f"{name:22}{before:9.1f}{now:9.1f}{now / before:7.3f}")


if __name__ == "__main__":
    main()
