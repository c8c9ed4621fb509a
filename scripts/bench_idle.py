#!/usr/bin/env python3
"""What a node costs while nothing is due, side by side with an earlier build. Linux only.

    scripts/bench_idle.py --baseline OLD_PAGI [--minutes 30]

Both nodes have a twin and a stand-in model server; the one under test (PAGI) also has 10 schedules
that are not due. Fails if it calls the model, grows by more than 1 MiB, or takes more CPU time than
the baseline. Give the same binary twice to see what the schedules alone cost.
"""

import argparse
import contextlib
import ctypes
import http.server
import json
import pathlib
import re
import threading
import time

from swarm_nodes import MIB, Swarm, program


class ModelServer(http.server.ThreadingHTTPServer):
    """A chat completions server that counts connections; `reply` maps messages to the next one."""

    def __init__(self, reply):
        super().__init__(("127.0.0.1", 0), ModelHandler)
        self.reply, self.calls = reply, 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def verify_request(self, *_):
        # One request for each connection (HTTP/1.0), so a mere health probe counts too.
        self.calls += 1
        return True

    def settings(self):
        """The lines of `config.toml` that make a node use this server."""
        return f'[inference]\nurl = "http://127.0.0.1:{self.server_port}/v1"\nmodel = "stand-in"\n'


class ModelHandler(http.server.BaseHTTPRequestHandler):
    """Streams the reply as one chunk."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path != "/v1/chat/completions":
            return self.send_error(404)
        delta = self.server.reply(request["messages"])
        choice = {"index": 0, "delta": delta, "finish_reason": "tool_calls" if "tool_calls" in delta else "stop"}
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        self.wfile.write(f"data: {json.dumps({'choices': [choice]})}\n\ndata: [DONE]\n\n".encode())

    def log_message(self, *_):
        pass


class Meter:
    """Starts a node with a model server of its own, and reads its costs without waking it."""

    ANSWER = "The stand-in model answers."

    def __init__(self, swarm):
        self.node, self.switches = swarm.nodes[0], {}
        self.model = ModelServer(lambda _: {"content": self.ANSWER})
        (self.node.folder / "config.toml").write_text(self.model.settings())
        swarm.start()
        # Unlike /proc, this clock has both nanoseconds and the threads that have ended.
        self.clock = ctypes.c_int()
        if ctypes.CDLL(None).clock_getcpuclockid(self.node.process.pid, ctypes.byref(self.clock)):
            raise SystemExit("cannot read the node's CPU clock; run this on Linux")

    def wakeups(self):
        """Voluntary context switches so far; a thread that ended counts as it was last seen."""
        if not self.node.is_up():
            raise SystemExit(f"{self.node.program} ended: {self.node.last_words()}")
        for task in pathlib.Path(f"/proc/{self.node.process.pid}/task").iterdir():
            with contextlib.suppress(OSError):
                status = (task / "status").read_text()
                self.switches[task.name] = int(re.search(r"\nvoluntary_ctxt_switches:\s+(\d+)", status)[1])
        return sum(self.switches.values())

    def read(self):
        """All counters, by the name of their row in the report."""
        wakeups, memory = self.wakeups(), self.node.memory()
        return {
            "model calls": self.model.calls,
            "CPU, ms": time.clock_gettime_ns(self.clock.value) / 1e6,
            "wake-ups": wakeups,
            "resident growth, MiB": memory["rss"] / MIB,
            "anonymous growth, MiB": memory["anonymous"] / MIB,
        }

    def uses_model(self):
        """Whether a goal reaches the stand-in; otherwise "no calls" would prove nothing."""
        before = self.model.calls
        answer = self.node.post(f"/interact/{self.node.twin_id}", {"goal": "Write a line about autumn"})
        return self.model.calls > before and self.ANSWER in json.dumps(answer)


def add_schedules(node, folder):
    """Ten schedules of all kinds, none due within two days."""
    folder.mkdir()
    later = time.localtime(time.time() + 3 * 86400)
    times = ["in 50 hours", "in 30 days", "every 72 hours", "every 100 hours", "on didcomm_received"]
    times += [time.strftime(form, later) for form in ("%Y-%m-%d 14:00", "every %A at 7pm", "0 9 * * %w", "30 2 %d * *")]
    for when in [*times, f"on change in {folder}"]:
        node.post("/schedules", {"when": when, "goal": "Write a line about autumn"})


def measure(meters, seconds):
    """By how much the counters of each meter grow in the same stretch of time."""
    before = [meter.read() for meter in meters]
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        time.sleep(min(left, 2))
        for meter in meters:
            meter.wakeups()
    return [{row: value - first[row] for row, value in meter.read().items()} for meter, first in zip(meters, before)]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--baseline", required=True, metavar="BIN", help="the build to compare with")
    parser.add_argument("--minutes", type=float, default=30, help="how long to measure (30)")
    parser.add_argument("--warm-up", type=float, default=30, help="seconds left out, for start and election (30)")
    args = parser.parse_args()
    with Swarm(program(None), 1) as tested, Swarm(program(args.baseline), 1) as baseline:
        meters = [Meter(tested), Meter(baseline)]
        add_schedules(meters[0].node, tested.folder / "watched")
        time.sleep(args.warm_up)
        new, old = measure(meters, args.minutes * 60)
        ratio = new["CPU, ms"] / old["CPU, ms"]
        checks = {
            "no schedule ran": not meters[0].node.get("/schedules/runs"),
            "no model call": new["model calls"] == 0,
            "a goal afterwards reaches the model, on both": all(meter.uses_model() for meter in meters),
            "memory grew by at most 1 MiB": max(new["resident growth, MiB"], new["anonymous growth, MiB"]) <= 1,
            f"CPU ratio {ratio:.3f} is at most 1": ratio <= 1,
        }
    print(f"{f'{args.minutes:g} idle minutes':24}{'10 schedules':>14}{'baseline':>14}")
    for row in new:
        print(f"{row:24}{round(new[row], 3):14}{round(old[row], 3):14}")
    for claim, holds in checks.items():
        print("ok    " if holds else "FAILED", claim)
    raise SystemExit(not all(checks.values()))


if __name__ == "__main__":
    main()
