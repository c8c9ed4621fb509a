#!/usr/bin/env python3
"""The processor time that packages add to the default build: theirs, and that of each crate which came with them.

    scripts/bench_build.py --since COMMIT PACKAGE...

Builds the packages in an empty target folder. A crate counts if the lock file of COMMIT lacks that version.
"""

import argparse
import collections
import os
import pathlib
import subprocess
import sys
import tempfile
import tomllib

ROOT = pathlib.Path(__file__).resolve().parents[1]
LOG = "BENCH_BUILD_LOG"


def timed(command):
    """Runs the compiler for Cargo, and logs its processor time."""
    code = subprocess.run(command, close_fds=False).returncode
    times = os.times()
    crate = [os.environ.get(f"CARGO_PKG_{part}", "-") for part in ("NAME", "VERSION")]
    with open(os.environ[LOG], "a") as log:
        print(*crate, times.children_user + times.children_system, file=log)
    return code


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--since", required=True)
    parser.add_argument("packages", nargs="+")
    options = parser.parse_args()
    lock = subprocess.check_output(["git", "show", f"{options.since}:Cargo.lock"], cwd=ROOT, text=True)
    old = {(package["name"], package["version"]) for package in tomllib.loads(lock)["package"]}
    seconds = collections.Counter()
    with tempfile.TemporaryDirectory() as folder:
        log = pathlib.Path(folder, "log")
        more = {"RUSTC_WRAPPER": os.path.abspath(__file__), "CARGO_TARGET_DIR": folder, LOG: str(log)}
        packages = [f"--package={name}" for name in options.packages]
        # One at a time: two compilers that share a core's caches both count more.
        subprocess.run(["cargo", "build", "--jobs=1", *packages], cwd=ROOT, env=os.environ | more, check=True)
        for name, version, time in map(str.split, log.read_text().splitlines()):
            if name != "-" and (name, version) not in old:
                seconds[name] += float(time)
    for name, time in [*seconds.most_common(), ("together", seconds.total())]:
        print(f"{name:28}{time:7.1f} s")


if __name__ == "__main__":
    sys.exit(timed(sys.argv[1:]) if LOG in os.environ else main())
