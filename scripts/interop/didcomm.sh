#!/usr/bin/env bash
# Crosses DIDComm messages with the Python library `didcomm` 0.3.2, both ways. Then agents of the npm
# packages didcomm-node and Veramo write to a real node ($PAGI) and are answered. Wants python3 with venv, node
# with npm, openssl, and the package indexes; the environments are kept in target/interop.
set -euo pipefail
cd "$(dirname "$0")/../.."

. scripts/interop/didcomm_env.sh

cargo build --quiet --package pagi-didcomm --features examples --example envelope
"$env/bin/python" scripts/interop/didcomm_python.py "${CARGO_TARGET_DIR:-target}/debug/examples/envelope"

modules=target/interop/didcomm-js
if [ ! -d "$modules/node_modules/didcomm-node" ]; then
    mkdir -p "$modules"
    npm install --prefix "$modules" --silent --no-audit --no-fund --ignore-scripts didcomm-node@0.4.1 \
        @veramo/{core,did-comm,did-manager,did-provider-peer,did-resolver,key-manager,kms-local,utils}@7.0.1
fi
scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT
cp scripts/interop/{didcomm_node,real_node}.mjs "$modules"
PAGI=${PAGI:-target/debug/pagi} node "$modules/didcomm_node.mjs" "$scratch"
