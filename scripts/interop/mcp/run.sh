#!/usr/bin/env bash
# Runs a check of this folder against MCP servers and clients that others wrote.
#
#   scripts/interop/mcp/run.sh NAME [ARGS]    runs NAME.py; PAGI names the binary
#
# The pinned packages are installed once into target/interop-mcp. A check finds their programs on
# PATH, and the folder in MCP_PACKAGES. Needs npm and Python 3.10 or newer.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ -f "$here/${1:-}.py" ] || { echo "usage: $0 NAME [ARGS], for a NAME.py in $here" >&2; exit 2; }

npm_packages=(
  node@24.21.0
  @modelcontextprotocol/{conformance@0.2.0-alpha.12,client@2.6.0,server-github@2025.4.8}
  @modelcontextprotocol/server-{everything,filesystem,memory,sequential-thinking}@2026.8.31
  @playwright/mcp@0.0.86
)
pip_packages=(mcp==2.4.0 mcp-server-{time,git}==2026.10.19 mcp-server-fetch==2026.10.24 tokenizers==1.0.0)

MCP_PACKAGES=$(cd "$here/../../.." && pwd)/target/interop-mcp
mkdir -p "$MCP_PACKAGES"
(
  cd "$MCP_PACKAGES"
  # Checks may start side by side; only one installs.
  flock 9
  pins="${npm_packages[*]} ${pip_packages[*]}"
  if [ "$(cat installed 2>/dev/null)" != "$pins" ]; then
    echo "installing the MCP packages into $PWD"
    npm install --prefix . --save-exact --no-audit --no-fund --loglevel=error "${npm_packages[@]}"
    python3 -m venv venv
    venv/bin/pip install --quiet --disable-pip-version-check "${pip_packages[@]}"
    echo "$pins" >installed
  fi
) >&2 9>"$MCP_PACKAGES/lock"

export MCP_PACKAGES PATH=$MCP_PACKAGES/node_modules/.bin:$MCP_PACKAGES/venv/bin:$PATH
# The checks share swarm_nodes.py.
export PYTHONPATH=$here/../.. PYTHONDONTWRITEBYTECODE=1
exec "$MCP_PACKAGES/venv/bin/python" "$here/$1.py" "${@:2}"
