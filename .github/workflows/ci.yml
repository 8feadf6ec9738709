# SPDX-License-Identifier: Apache-2.0
name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        part: [tests, guarantees, race, checks, upgrade]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the rolling update builds the previous release, and internal/lint follows renamed files
          persist-credentials: false
      - uses: ./.github/actions/script
        with:
          script: run
          part: ${{ matrix.part }}

  # The README's command. The scripts in .ci need Linux.
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # internal/lint follows renamed files
          persist-credentials: false
      # go.mod names the oldest patch release that works, and go-version-file would install exactly that one.
      - id: go
        run: awk '$1 == "go" { split($2, v, "."); print "minor=" v[1] "." v[2] }' go.mod >>"$GITHUB_OUTPUT"
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ steps.go.outputs.minor }}
          check-latest: true
      - run: go test ./...
