# SPDX-License-Identifier: Apache-2.0
version: 2
updates:
  - package-ecosystem: gomod
    directories: ["/", "/bench", "/bench/fanout", "/contrib/*", "/examples/19-chat", "/internal/lint/staticcheck"]
    schedule:
      interval: weekly
    allow:
      - dependency-type: all # the root's dependencies are indirect in the other modules
    ignore:
      - dependency-name: "github.com/banyan-go/banyan*" # the modules are released together
    groups: # one pull request, because the other modules replace the root and need its versions
      go:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directories: ["/", "/.github/actions/script"]
    schedule:
      interval: monthly
