# SPDX-License-Identifier: Apache-2.0
name: script
description: Runs one part of a script in .ci as root, in a repository that is checked out.

inputs:
  script:
    description: run or nightly
    required: true
  part:
    description: the part of the script
    required: true

runs:
  using: composite
  steps:
    # go.mod names the oldest patch release that works, and go-version-file would install exactly that one.
    - id: go
      shell: bash
      run: awk '$1 == "go" { split($2, v, "."); print "minor=" v[1] "." v[2] }' go.mod >>"$GITHUB_OUTPUT"
    - uses: actions/setup-go@v6
      with:
        go-version: ${{ steps.go.outputs.minor }}
        check-latest: true
        cache-dependency-path: "**/go.sum"
    # Root installs Erlang and PostgreSQL, and creates network namespaces.
    - shell: bash
      env:
        SCRIPT: ${{ inputs.script }}
        PART: ${{ inputs.part }}
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash ".ci/$SCRIPT" "$PART"
    - name: Let the cache step read what root wrote
      shell: bash
      run: sudo chown -R "$USER" "$(go env GOCACHE)" "$(go env GOMODCACHE)"
