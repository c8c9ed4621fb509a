#!/usr/bin/env python3
"""The time from changing one line until `pagi` runs again, as a ratio to another checkout. Both are debug builds.

    scripts/bench_edit.py --baseline FOLDER [--rounds 3]

Adds a line to a file of the command line, of the mind and of the network, and takes it away again at the end.
"""

import argparse
import pathlib
import statistics
import subprocess
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
# The first of each that a checkout has.
FILES = {
    "command line": ["node/cli/src/status.rs", "node/daemon/src/cli/status.rs"],
    "mind": ["node/mind/twin/src/context.rs"],
    "network": ["node/net/swarm/src/trim.rs"],
}


def run(checkout):
    start = time.perf_counter()
    subprocess.run(["cargo", "run", "--quiet", "--bin=pagi", "--", "--version"], cwd=checkout, check=True,
                   stdout=subprocess.DEVNULL)
    return time.perf_counter() - start


def after_edit(checkout, names, rounds):
    """Median seconds."""
    file = next(checkout / name for name in names if (checkout / name).exists())
    original, seconds = file.read_text(), []
    run(checkout)
    try:
        for number in range(rounds):
            file.write_text(f"{original}const _: u32 = {number};\n")
            seconds.append(run(checkout))
    finally:
        file.write_text(original)
    return statistics.median(seconds)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--baseline", required=True, type=pathlib.Path)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    print(f"{'seconds':14}{'before':>8}{'now':>8}{'ratio':>7}")
    for place, names in FILES.items():
        before, now = (after_edit(checkout, names, options.rounds) for checkout in (options.baseline, ROOT))
        print(f"{place:14}{before:8.1f}{now:8.1f}{now / before:7.2f}", flush=True)


if __name__ == "__main__":
    main()
