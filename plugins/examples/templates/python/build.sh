#!/bin/sh
# Builds plugin.wasm. Needs Python 3, and installs componentize-py if it is missing.
set -eu
cd "$(dirname "$0")"
# The folder is hidden so that `pagi plugin install` skips it.
PATH="$PWD/.build/bin:$PATH"
if ! command -v componentize-py >/dev/null; then
    python3 -m venv .build
    .build/bin/pip install --quiet componentize-py==0.25.1
fi
componentize-py -d wit -w plugin componentize app -o plugin.wasm
