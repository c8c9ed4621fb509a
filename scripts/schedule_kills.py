#!/usr/bin/env python3
"""Shows that each scheduled result is delivered once while the node is killed, frozen and restarted.

With --clock-jumps (it needs libfaketime) the runs lie ten minutes apart, around the night in which Berlin's clocks
go back, and the node's clock jumps forwards and backwards through them.
"""

import argparse
import collections
import datetime
import glob
import os
import pathlib
import random
import re
import signal
import tempfile
import time

from swarm_nodes import Node, program

CHANGE = datetime.datetime(2037, 10, 25, 1, tzinfo=datetime.timezone.utc).timestamp()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pagi")
    parser.add_argument("--runs", type=int, default=1000)
    parser.add_argument("--clock-jumps", action="store_true")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        node = Node(program(args.pagi), folder, "node")
        try:
            run(node, pathlib.Path(folder) / "clock", args.runs, args.clock_jumps)
        finally:
            if node.is_up():
                node.kill()


def run(node, clock, count, jumps):
    def start(now):
        clock.write_text(f"{now - time.time():+.0f}")
        node.spawn()
        node.ready()

    def ended():
        return [run for run in node.get("/schedules/runs?limit=2000") if run["status"] != "running"]

    if jumps:
        library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1") or exit("install libfaketime")
        os.environ.update(LD_PRELOAD=library[0], FAKETIME_TIMESTAMP_FILE=str(clock), FAKETIME_CACHE_DURATION="1",
                          FAKETIME_DONT_FAKE_MONOTONIC="1", TZ="Europe/Berlin")
    now = CHANGE - count * 300
    start(now)
    if jumps:
        node.post("/schedules", {"when": "30 2 * * *", "goal": "Remind me of the night"})
    once = [node.post("/schedules", {
        "when": f"in {10 * (n + 1)} minutes" if jumps else f"in {n // 10 + 1} seconds",
        "goal": f"Calculate {n} + 1" if n % 2 else f"Remind me of {n}",
    })["id"] for n in range(count - jumps)]

    kills, deadline = 0, time.monotonic() + 900
    while set(once) - {run["schedule_id"] for run in ended()}:
        assert time.monotonic() < deadline, "some runs never ended"
        if kills % 5 == 0:
            # As a laptop that sleeps, and wakes up at another time.
            node.process.send_signal(signal.SIGSTOP)
            clock.write_text(f"{now + 3600 - time.time():+.0f}")
            time.sleep(random.uniform(1, 2))
            node.process.send_signal(signal.SIGCONT)
        time.sleep(random.uniform(0, 1))
        node.kill()
        kills += 1
        now += random.uniform(-2, 7) * 3600
        start(now)

    while len(runs := ended()) < len(node.get("/schedules/runs?limit=2000")):
        assert time.monotonic() < deadline, "some runs never ended"
    events, after = [], 0
    while page := node.get(f"/events/log?after={after}&event_type=schedule_ran&limit=500")["events"]:
        events += [event["payload"]["id"] for event in page]
        after = page[-1]["seq"]
    did = node.get(f"/twins/{node.twin_id}")["did"]
    inbox = node.post("/execute/didcomm_get_inbox", {"parameters": {"did": did, "limit": 1000}})["messages"]
    messages = [int(re.findall(r"\d+", message["body"]["content"])[-1]) for message in inbox]
    nights = [run["due_at"][:10] for run in runs if run["schedule_id"] not in once]

    assert sorted(run["schedule_id"] for run in runs if run["schedule_id"] in once) == once, "not one run each"
    assert sorted(events) == sorted(run["id"] for run in runs), "not one event each"
    assert messages == events[-1000:] and inbox[-1]["seq"] == len(runs), "not one message each"
    assert len(set(nights)) == len(nights) and (not jumps or "2037-10-25" in nights), nights
    print(f"{len(runs)} runs, {kills} kills, each result once:", dict(collections.Counter(run["status"] for run in runs)))


if __name__ == "__main__":
    main()
