#!/usr/bin/env bash
# Measures the models that run in the node. A part that has an aim ends with 1 where it misses it.
#
#   scripts/models/run.sh understanding|notes|speed|bfcl|ollama [OPTION...]      --help shows a part's options
#
# Models are downloaded from huggingface.co into MODEL_CACHE (default: target/models), 12 GB for all parts. `speed`,
# `bfcl` and `ollama` build llama.cpp for this processor first, which needs a C++ compiler and takes some minutes.
# PAGI names the program; default: target/debug/pagi.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
part=${1:?name a part: understanding, notes, speed, bfcl or ollama}
shift
export MODEL_CACHE=${MODEL_CACHE:-$here/../../target/models}
python=python3
if [ "$part" != understanding ] && [ "$part" != notes ]; then
    python=$MODEL_CACHE/venv/bin/python
    if ! "$python" -c 'import bfcl_eval, gguf, llama_cpp' 2>/dev/null; then
        python3 -m venv "$MODEL_CACHE/venv"
        CMAKE_ARGS=-DLLAVA_BUILD=OFF "$python" -m pip install --quiet llama-cpp-python==0.3.38 gguf==0.19.0
        # Its cases and its checker need none of the vendors' clients that it asks for.
        "$python" -m pip install --quiet --no-deps bfcl-eval==2026.3.23
    fi
fi
exec "$python" "$here/$part.py" "$@"
