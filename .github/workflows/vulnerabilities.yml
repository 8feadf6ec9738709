# SPDX-License-Identifier: Apache-2.0
#
# This is not a part of .ci/run, because its result changes without a commit.
name: vulnerabilities

on:
  schedule:
    - cron: "43 4 * * *"
  pull_request:
    paths: ["**/go.mod"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - run: go install golang.org/x/vuln/cmd/govulncheck@latest # it must understand the stable version of Go
      - name: Check the modules that users import
        run: |
          status=0
          for module in go.mod contrib/*/go.mod; do
            govulncheck -C "$(dirname "$module")" ./... || status=1
          done
          exit $status
