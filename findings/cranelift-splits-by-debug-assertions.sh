#!/usr/bin/env bash
# cranelift-codegen 0.135.8: switching debug assertions off changes the source code that its build script generates.
#
# One would expect: `debug-assertions = false` for dependencies only leaves checks out, so the build gets no slower.
# Seen: the build script splits its huge generated functions into closures only if it was itself compiled with debug
# assertions, and `[profile.dev.package."*"]` applies to build scripts too. Without them there is no split, at any
# level of optimisation. The feature `isle-split-match` is documented as the switch for this; it is off both times.
#
# It matters to all who embed wasmtime and tune their dev profile: the compiler is slow on functions of that size.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
mkdir src
touch src/lib.rs
cat >Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"

[dependencies]
cranelift-codegen = "=0.135.8"
TOML

# Prints how many closures the generated optimiser has with this setting.
closures() {
    cargo check --quiet --target-dir "$1" --config "profile.dev.package.'*'.debug-assertions=$1"
    grep -c __isle_arm_ "$1"/debug/build/cranelift-codegen-*/out/isle_opt.rs || true
}
with=$(closures true)
without=$(closures false)
echo "closures with debug assertions: $with; without: $without"
if [ "$with" -eq 0 ] || [ "$without" -ne 0 ]; then
    echo "CHANGED: the split no longer follows the debug assertions" >&2
    exit 1
fi
