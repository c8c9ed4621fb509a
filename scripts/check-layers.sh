#!/usr/bin/env bash
# The rooms' one-way dependencies: no network in the mind and the hive, libp2p in node/net/swarm alone.
set -euo pipefail
cd "$(dirname "$0")/.."

fail=0
without() { # package, crates that must not be in its tree
    local package=$1
    shift
    local tree
    tree=$(cargo tree --package "$package" --edges normal,build --prefix none --format '{p}')
    for crate in "$@"; do
        if grep -q "^$crate v" <<<"$tree"; then
            echo "$package depends on $crate, which it must not" >&2
            fail=1
        fi
    done
}

for pure in pagi-messages pagi-playbook pagi-election pagi-policy pagi-didcomm pagi-credentials pagi-mailbox pagi-task pagi-sync pagi-readers; do
    without "$pure" tokio redb libp2p wasmtime axum
done
without pagi-planner libp2p wasmtime axum redb pagi-store pagi-twin
without pagi-readers tokio redb
without pagi-store libp2p wasmtime axum
for engine in pagi-model pagi-inference; do
    without "$engine" libp2p wasmtime axum redb pagi-store
done
for part in pagi-backup pagi-identity pagi-permission; do
    without "$part" libp2p wasmtime axum pagi-twin pagi-mail pagi-model
done
without pagi-twin libp2p wasmtime axum pagi-mail
without pagi-hive libp2p wasmtime axum
for room in pagi-memory pagi-a2a pagi-pinning pagi-work pagi-lending pagi-schedule pagi-update pagi-mcp-server pagi-trust pagi-replication; do
    without "$room" libp2p wasmtime axum pagi-twin pagi-hive pagi-swarm pagi-plugin-host
done
without pagi-membership wasmtime axum pagi-twin pagi-hive pagi-plugin-host
without pagi-mail wasmtime axum pagi-twin pagi-hive pagi-plugin-host
without pagi-control libp2p wasmtime redb
without pagi-cli libp2p wasmtime
without pagi-gateway libp2p axum pagi-twin
without pagi-plugin-host libp2p redb axum
for bridge in pagi-activitypub pagi-chat pagi-ocm; do
    without "$bridge" libp2p wasmtime pagi-store pagi-twin
done
without pagi pagi-simulator kube pagi-activitypub pagi-chat pagi-ocm

# `cargo install` of the node alone reuses the workspace's build only if each crate has the same features in both.
features() { cargo tree "$@" --edges normal,build --prefix none --format '{p} {f}' | sed 's/ (\*)$//' | sort -u; }
differ=$(comm -23 <(features --package pagi) <(features))
if [ -n "$differ" ]; then
    printf 'the bridges turn on more features of these; name them in node/daemon/Cargo.toml:\n%s\n' "$differ" >&2
    fail=1
fi

users=$(cargo tree --workspace --edges normal --depth 1 --prefix none --format '{p}' --invert libp2p |
    grep -oE '^pagi[a-z-]* ' | sort -u | tr -d ' ' | tr '\n' ' ')
if [ "$users" != "pagi-swarm " ]; then
    echo "libp2p is used by: $users; only pagi-swarm may" >&2
    fail=1
fi
[ "$fail" = 0 ] && echo "every layer keeps to its dependencies"
exit "$fail"
