#!/usr/bin/env bash
# The IPFS Pinning Service API and Filecoin pieces against programs of others: Kubo's `ipfs pin remote` and the
# compliance checker use our service, our client uses mock-ipfs-pinning-service, and
# @web3-storage/data-segment computes the same pieces. Wants python3, node with npm, and micromamba (or a Kubo
# named by IPFS=FILE); the packages are kept in target/interop. Prints a line for each check. Everything stays
# on loopback.
#
# PAGI=FILE names the program, target/debug/pagi unless given. The checker validates answers against the API's
# OpenAPI file: PINNING_SPEC=FILE, or else the earlier version of it that comes with the mock service.
set -euo pipefail
cd "$(dirname "$0")/../.."

cache=$PWD/target/interop
ipfs=${IPFS:-$cache/kubo-0.40.1/bin/ipfs}
if [ ! -x "$ipfs" ]; then
    micromamba create --quiet --yes --prefix "$cache/kubo-0.40.1" --channel conda-forge kubo=0.40.1
fi
modules=$cache/pinning
if [ ! -d "$modules/node_modules/@web3-storage/data-segment" ]; then
    mkdir -p "$modules"
    npm install --prefix "$modules" --ignore-scripts --silent --no-audit --no-fund \
        mock-ipfs-pinning-service@0.4.2 @ipfs-shipyard/pinning-service-compliance@1.8.1 \
        @web3-storage/data-segment@5.3.0
fi
# The checker would download that file; this is the one change to it.
export PINNING_SPEC=${PINNING_SPEC:-$modules/node_modules/mock-ipfs-pinning-service/api/oas-doc.yaml}
sed -i.orig 's|^const specLocation = .*|const specLocation = process.env.PINNING_SPEC;|' \
    "$modules/node_modules/@ipfs-shipyard/pinning-service-compliance/dist/src/utils/constants.js"

PYTHONPATH=scripts exec "${PYTHON:-python3}" scripts/interop/pinning.py "${PAGI:-target/debug/pagi}" "$ipfs" "$modules"
