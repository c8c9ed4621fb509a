#!/usr/bin/env bash
# A whole day in the web interface, on real nodes. Wants Linux, node with npm, and chromium (on PATH, or
# named by CHROMIUM). PAGI names the binary. Screenshots go to target/interop/web/shots.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
PAGI=$(realpath -e "${PAGI:-${CARGO_TARGET_DIR:-$root/target}/debug/pagi}")
CHROMIUM=${CHROMIUM:-$(command -v chromium)} || { echo "install chromium, or set CHROMIUM" >&2; exit 1; }
export PAGI CHROMIUM

mkdir -p "$root/target/interop/web"
cd "$root/target/interop/web"
packages=(playwright-core@1.64.1 axe-core@4.14.1)
if [ "$(cat installed 2>/dev/null)" != "${packages[*]}" ]; then
    npm install --prefix . --silent --no-audit --no-fund --save-exact "${packages[@]}"
    echo "${packages[*]}" >installed
fi
cp "$root/scripts/interop/web.mjs" .
exec node web.mjs
