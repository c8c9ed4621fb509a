#!/bin/sh
# Builds plugin.wasm. Needs Node.js; npx fetches jco.
set -eu
cd "$(dirname "$0")"
# Without the two --disable options the component imports wasi:http, which pagi does not provide.
npx --yes @bytecodealliance/jco@1.42.0 componentize app.js --wit wit --world-name plugin \
    --disable http --disable fetch-event --out plugin.wasm
