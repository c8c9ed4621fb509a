#!/usr/bin/env bash
# Makes the small data directory that the tests of migrations open: scripts/store-sample.sh PROGRAM VERSION
#
# Run it once for each version of the store, with a program that writes that version. Its keys are for tests only.
set -euo pipefail
program=$1
sample=$(cd "$(dirname "$0")/.." && pwd)/node/store/tests/data/v$2.tar.gz

PAGI_DATA_DIR=$(mktemp -d)
export PAGI_DATA_DIR
pagi() { "$program" "$@" >/dev/null; }
"$program" up --name Ada --no-mdns --no-control-tcp --listen /ip4/127.0.0.1/tcp/0 >/dev/null &
node=$!
trap 'kill $node 2>/dev/null || true; rm -rf "$PAGI_DATA_DIR"' EXIT
until_it_works() {
    for _ in $(seq 120); do
        if "$@" 2>/dev/null; then return; fi
        sleep 1
    done
    "$@"
}
has_learned() { "$program" artifact list --json | grep -q '"merged"'; }

until_it_works pagi status
pagi memory add "The spare key is under the blue pot"
pagi ask "What is 6 times 7?"
pagi schedule add "every weekday at 8:30" "Remind me to water the plants"
pagi approvals block fetch_url
pagi ask "What is 12 plus 30, and what time is it?"
until_it_works has_learned
kill $node
wait $node

mkdir -p "$(dirname "$sample")"
tar --create --gzip --owner 0 --group 0 --numeric-owner --file "$sample" --directory "$PAGI_DATA_DIR" pagi.redb keys ipfs
