#!/usr/bin/env python3
"""The time of the README's two commands in a fresh clone of the last commit, as a ratio to an older commit.

    scripts/bench_fresh.py [--baseline COMMIT] [--folder FOLDER]

Takes most of an hour on two cores and 40 GB of disk; nothing else should run meanwhile. Downloading crates is not
timed. Ends with 1 when a command fails.
"""

import argparse
import os
import pathlib
import re
import resource
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
# The README of the default baseline lacked `--bin`. A failing test must not make its run shorter.
BASELINE_COMMANDS = ["cargo run --release --bin pagi -- demo", "cargo test --workspace --no-fail-fast"]


def clone(commit, folder):
    subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, folder], check=True)
    subprocess.run(["git", "checkout", "--quiet", "--detach", commit], cwd=folder, check=True)
    subprocess.run(["cargo", "fetch", "--quiet"], cwd=folder, check=True)
    return folder


def readme_commands(checkout):
    block = re.search(r"```sh\n(.*?)```", (checkout / "README.md").read_text(), re.DOTALL)[1]
    return [line.partition("#")[0].strip() for line in block.splitlines()]


def processor_seconds():
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def run(checkout, command, log):
    """Returns the seconds that the command took, and whether it succeeded."""
    print(f"{checkout.name}: {command} ({log})", flush=True)
    variables = {**os.environ, "CARGO_TARGET_DIR": str(checkout / "target")}
    start, used = time.perf_counter(), processor_seconds()
    with log.open("wb") as output:
        code = subprocess.call(command, shell=True, cwd=checkout, env=variables, stdout=output, stderr=output)
    seconds = time.perf_counter() - start
    print(f"    {seconds:.0f} s, {processor_seconds() - used:.0f} s of processor time, exit code {code}", flush=True)
    if code:
        print("\n".join(log.read_text(errors="replace").splitlines()[-15:]), flush=True)
    return seconds, code == 0


def measure(baseline, folder):
    now, before = clone("HEAD", folder / "now"), clone(baseline, folder / "before")
    ours, theirs = [], []
    # In turns, since the speed of a shared machine drifts.
    for number, (command, old) in enumerate(zip(readme_commands(now), BASELINE_COMMANDS), 1):
        ours.append(run(now, command, folder / f"now-{number}.log"))
        theirs.append(run(before, old, folder / f"before-{number}.log"))
    print(f"\n{'seconds':16}{'before':>8}{'now':>8}{'ratio':>7}")
    for name, count in [("first command", 1), ("both commands", 2)]:
        old, new = (sum(seconds for seconds, _ in runs[:count]) for runs in (theirs, ours))
        print(f"{name:16}{old:8.0f}{new:8.0f}{new / old:7.2f}")
    return 0 if all(succeeded for _, succeeded in ours + theirs) else 1


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--baseline", default="401fc85", metavar="COMMIT")
    parser.add_argument("--folder", type=pathlib.Path, help="keep clones and logs here; default: a temporary one")
    options = parser.parse_args()
    if options.folder:
        options.folder.mkdir(parents=True, exist_ok=True)
        return measure(options.baseline, options.folder.resolve())
    with tempfile.TemporaryDirectory(prefix="pagi-fresh-") as folder:
        return measure(options.baseline, pathlib.Path(folder))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
