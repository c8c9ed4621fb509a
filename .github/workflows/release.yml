# A tag such as v0.1.0 makes a draft release, for a person to publish. Started by hand on a branch,
# this builds and tests the packages and releases nothing.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  package:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag names this version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Install Rust
        run: |
          rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$rust" --profile minimal
          rustup default "$rust"
      - name: Install musl and the test's tools
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update
          sudo apt-get install -y musl-tools lintian debootstrap debian-archive-keyring
          rustup target add "$(uname -m)-unknown-linux-musl"
      - run: scripts/package.sh
      - name: Install and run the demo
        run: |
          sh target/packages/install.sh --prefix "$RUNNER_TEMP/pagi"
          "$RUNNER_TEMP/pagi/bin/pagi" demo
      - name: Test on a bare Debian
        if: runner.os == 'Linux'
        run: sudo scripts/interop/install.sh
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          if-no-files-found: error
          path: |
            target/packages/*.tar.gz
            target/packages/*.deb

  release:
    if: github.ref_type == 'tag'
    needs: package
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          path: target/packages
          merge-multiple: true
      - run: scripts/package.sh --index
        env:
          PAGI_RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file CHANGELOG.md target/packages/*
        env:
          GH_TOKEN: ${{ github.token }}
