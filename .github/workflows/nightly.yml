# SPDX-License-Identifier: Apache-2.0
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        part: [tests, rabbitmq, pressure, contrib, race, builds, platforms, arm64, otp, postgres, kubernetes, bugs, simulator, soaks]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # internal/lint follows renamed files
          persist-credentials: false
      - if: matrix.part == 'contrib' || matrix.part == 'otp' || matrix.part == 'postgres' || matrix.part == 'kubernetes'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: ./.github/actions/script
        with:
          script: nightly
          part: ${{ matrix.part }}
