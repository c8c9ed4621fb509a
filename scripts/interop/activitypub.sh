#!/usr/bin/env bash
# A real node crosses notes, both ways, with Fedify (JavaScript), bovine (Python) and, if the program `snac`
# is installed (Debian: snac2) or named by SNAC, with that server. All on loopback; about a minute.
# Wants python3 with venv, node with npm, and their package indexes; the environments are kept in
# target/interop. PAGI names the binary; pagi-activitypub must be in the same folder.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
export PAGI=${PAGI:-${CARGO_TARGET_DIR:-$root/target}/debug/pagi}

env=$root/target/interop/bovine-0.5.19
if ! "$env/bin/python" -c 'import bovine' 2>/dev/null; then
    "${PYTHON:-python3}" -m venv "$env"
    "$env/bin/pip" install --quiet --disable-pip-version-check 'bovine==0.5.19'
fi
modules=$root/target/interop/fedify-2.4.5
if [ ! -d "$modules/node_modules/@fedify/fedify" ]; then
    mkdir -p "$modules"
    npm install --prefix "$modules" --ignore-scripts --silent --no-audit --no-fund \
        @fedify/fedify@2.4.5 @fedify/vocab@2.4.5 @fedify/webfinger@2.4.5
fi
cp "$root/scripts/interop/activitypub_fedify.mjs" "$modules/"
PYTHONPATH=$root/scripts exec "$env/bin/python" "$root/scripts/interop/activitypub.py" \
    "$modules/activitypub_fedify.mjs"
