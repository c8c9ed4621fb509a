#!/usr/bin/env bash
# People talk to a node through Synapse, the Matrix homeserver, all on loopback. About three minutes.
# Wants Linux and python3 with venv. PAGI names the binary; pagi-chat must lie next to it.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
export PAGI=${PAGI:-${CARGO_TARGET_DIR:-$root/target}/debug/pagi}

version=1.163.2
env=$root/target/interop/matrix-synapse-$version
if ! "$env/bin/python" -c 'import synapse' 2>/dev/null; then
    python3 -m venv "$env"
    "$env/bin/pip" install --quiet --disable-pip-version-check "matrix-synapse==$version"
fi
PYTHONPATH=$root/scripts exec "$env/bin/python" "$root/scripts/interop/chat.py"
