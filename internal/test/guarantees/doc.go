// SPDX-License-Identifier: Apache-2.0

// Package guarantees checks the tests that docs/guarantees.md names: that they run, and that they catch mistakes.
//
// This command runs each named test except the drills, and fails if one fails or is skipped. .ci/run runs it:
//
//	go test ./internal/test/guarantees -run NamedTestsPass -named -timeout 0
//
// Each guarantee also has a mutation: a small change to the library that breaks it. This command compiles the mutations
// in, and fails unless a named test catches each one. .ci/nightly runs it:
//
//	go test ./internal/test/guarantees -run MutationsAreCaught -mutations -timeout 0
package guarantees
