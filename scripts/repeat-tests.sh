#!/usr/bin/env bash
# Runs `cargo test --workspace` several times in a row, the first half of the runs with two busy loops in the
# background. Stops at the first failure. Logs are in target/repeat-tests.
#
#   scripts/repeat-tests.sh [RUNS]     default: 10
set -euo pipefail
cd "$(dirname "$0")/.."
runs=${1:-10}
logs=${CARGO_TARGET_DIR:-target}/repeat-tests
mkdir -p "$logs"
cargo test --workspace --no-run --quiet

loops=()
stop_loops() {
    [ "${#loops[@]}" = 0 ] || kill "${loops[@]}"
    loops=()
}
trap stop_loops EXIT
for _ in 1 2; do
    while :; do :; done &
    loops+=($!)
done

for run in $(seq "$runs"); do
    [ "$run" -le $(((runs + 1) / 2)) ] || stop_loops
    start=$SECONDS
    if ! cargo test --workspace >"$logs/$run.log" 2>&1; then
        tail -n 40 "$logs/$run.log" >&2
        echo "run $run of $runs failed; all of its output is in $logs/$run.log" >&2
        exit 1
    fi
    passed=$(awk '/^test result:/ { sum += $4 } END { print sum }' "$logs/$run.log")
    echo "run $run of $runs, ${#loops[@]} busy loops: $passed tests passed in $((SECONDS - start)) s"
done
