#!/usr/bin/env bash
# Honest nodes under attack, the long version of node/net/swarm/tests/it/hostile.rs: 30 % attackers, 1,000
# identities from one address. Runs every attack at once, or with --each one by one and then all at
# once; prints a JSON document for each run (see node/net/swarm/examples/hostile) and at last a table. Ends
# with 1, and says why, where
# - less than 99 % of the honest messages arrived, or a look-up led astray,
# - an honest node was banned, or nobody was for an attack that must earn it,
# - more than 2 % of the honest nodes' requests got no answer,
# - the honest nodes, all in one process, grew by more than 64 MiB each.
#
#   scripts/hostile.sh [--each] [--seconds 60] [--honest 7] [--attackers 3] [--attacks spam,forged,…]
#       [--spam 10000]
#
# With --node, whole nodes are attacked instead, with names, lessons and bytes, by a member and by strangers;
# scripts/hostile_node.py says what must hold. PAGI names the program.
#
#   scripts/hostile.sh --node [--seconds 600] [--attacks names,lessons,bytes]
set -euo pipefail
cd "$(dirname "$0")/.."
[ -n "${HOSTILE:-}" ] || cargo build --quiet --workspace --features pagi-swarm/examples --example hostile
if [ "${1:-}" = --node ]; then
    [ -n "${PAGI:-}" ] || cargo build --quiet --workspace --bin pagi
    exec python3 scripts/hostile_node.py --pagi "${PAGI:-target/debug/pagi}" \
        --hostile "${HOSTILE:-target/debug/examples/hostile}" "${@:2}"
fi
exec python3 - "${HOSTILE:-target/debug/examples/hostile}" "$@" <<'PY'
import json, subprocess, sys

program, *options = sys.argv[1:]
runs = [[]]
if "--each" in options:
    options.remove("--each")
    kinds = "unsigned forged replayed stolen oversize malformed spam topics requests slow dht"
    runs = [["--attacks", kind] for kind in f"{kinds} identities wants".split()] + [[]]
# What gets its sender banned even on a slow machine. Whether requests and messages of unknown topics do
# depends on how many a second it can send; the rest is refused, and held against nobody.
earn = set("unsigned forged stolen spam slow dht wants".split())
rows, faults = [], []
for run in runs:
    result = json.loads(subprocess.check_output([program, *options, *run]))
    print(json.dumps(result), flush=True)
    offered = (result["work"]["offered"] or {}).values()
    sent = sum(kind["sent"] for kind in offered)
    most = max((kind["most_in_a_second"] for kind in offered), default=0)
    lookups, requests = result["work"]["lookups"], result["work"]["requests"]
    memory = result["memory_mib"]
    cells = [", ".join(result["attacks"]) if len(result["attacks"]) < 4 else "all at once"]
    cells += [f"{sent:,}", f"{most:,}", f"{result['delivery']:.2%}"]
    cells += [f"{requests['made'] - requests['failed']} of {requests['made']}"]
    cells += [f"{lookups['right']} of {sum(lookups.values())}"]
    cells += [f"{memory['before']}, {memory['most']}", result["counted"]["bans"]]
    cells += [result["honest_banned"]]
    rows.append(cells)
    grown = memory["most"] - memory["before"]
    for what, is_so in {
        f"{result['delivery']:.2%} delivered": result["delivery"] < 0.99,
        f"{lookups['wrong']} look-ups led astray": lookups["wrong"] > 0,
        f"{result['honest_banned']} honest nodes banned": result["honest_banned"] > 0,
        "nobody banned": earn & set(result["attacks"]) and not result["counted"]["bans"],
        f"{requests['failed']} requests without an answer": requests["failed"] > 0.02 * requests["made"],
        f"{grown} MiB more memory": grown > 64 * result["honest"],
    }.items():
        if is_so:
            faults.append(f"{cells[0]}: {what}")
head = ["attack", "sent", "most in a second", "delivered", "answered", "found", "MiB before, most"]
head += ["bans", "honest banned"]
for row in [head, ["---"] * len(head), *rows]:
    print("| " + " | ".join(map(str, row)) + " |", file=sys.stderr)
for fault in faults:
    print(f"FAILED: {fault}", file=sys.stderr)
sys.exit(bool(faults))
PY
