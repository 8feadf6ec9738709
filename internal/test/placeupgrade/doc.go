// SPDX-License-Identifier: Apache-2.0

// Package placeupgrade tests rolling updates and rollbacks of a service, with real processes under load.
//
// TestRollingUpdate starts from commit 6fe7244, and includes the upgrade of the database. TestUpdateAndRollback starts
// from each later release, and uses the features that the release has. Package soak runs their workload, [Ledger],
// under its faults.
//
// A test builds testdata/node twice: with this tree, and with the sources that "git archive COMMIT" gives. It is
// skipped if that commit is missing, as in a shallow clone, unless BANYAN_REQUIRE has "git" or "all".
//
//	BANYAN_TESTS=all go test ./internal/test/placeupgrade -v -timeout 30m
//
// To add a release, put its new features into testdata/node/COMMIT.go, their operations and checks into a file
// COMMIT.go, and both into the list of releases.
package placeupgrade
