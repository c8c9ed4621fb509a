#!/bin/sh
# Builds plugin.wasm. Needs Rust and `rustup target add wasm32-wasip2`.
set -eu
cd "$(dirname "$0")"
cargo build --release --target wasm32-wasip2 --target-dir .build
cp .build/wasm32-wasip2/release/plugin.wasm .
