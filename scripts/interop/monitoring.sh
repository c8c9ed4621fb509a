#!/usr/bin/env bash
# Prometheus watches a working swarm, and OpenTelemetry's decoder reads its traces. About two minutes.
# Wants Linux, prometheus and promtool on PATH, and python3 with venv. PAGI names the binary.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
export PAGI=${PAGI:-${CARGO_TARGET_DIR:-$root/target}/debug/pagi}
hash prometheus promtool || { echo "install Prometheus: apt install prometheus" >&2; exit 1; }

version=1.46.2
env=$root/target/interop/opentelemetry-proto-$version
if ! "$env/bin/python" -c 'import opentelemetry.proto' 2>/dev/null; then
    python3 -m venv "$env"
    "$env/bin/pip" install --quiet --disable-pip-version-check "opentelemetry-proto==$version"
fi
PYTHONPATH=$root/scripts exec "$env/bin/python" "$root/scripts/interop/monitoring.py"
