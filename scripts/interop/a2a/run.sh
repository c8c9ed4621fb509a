#!/usr/bin/env bash
# Checks A2A against software that others wrote.
#
#   scripts/interop/a2a/run.sh sdk        the Python SDK as our client and as our server
#   scripts/interop/a2a/run.sh kit DIR    the test kit, from a checkout of a2aproject/a2a-tck (branch 1.0-dev)
#   scripts/interop/a2a/run.sh routers    the SDK behind one router, the twin behind another; needs root
#
# PAGI names the binary. The pinned packages are installed once into target/interop/a2a.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
packages=('a2a-sdk[http-server,signing]==1.4.1' uvicorn base58 pytest pytest-asyncio pytest-html grpcio jsonschema)

venv=$root/target/interop/a2a
if [ "$(cat "$venv/installed" 2>/dev/null)" != "${packages[*]}" ]; then
  echo "installing the A2A packages into $venv" >&2
  python3 -m venv "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check "${packages[@]}"
  echo "${packages[*]}" >"$venv/installed"
fi

export PAGI=${PAGI:-$root/target/debug/pagi} A2A_PYTHON=$venv/bin/python
export PYTHONPATH=$root/scripts:$here PYTHONDONTWRITEBYTECODE=1
case ${1:-} in
  sdk | kit) exec "$A2A_PYTHON" "$here/$1.py" "${@:2}" ;;
  routers) exec "$here/../netns/run.sh" agents ;;
  *) echo "usage: $0 sdk | kit DIR | routers" >&2; exit 2 ;;
esac
