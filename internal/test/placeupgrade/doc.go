// SPDX-License-Identifier: Apache-2.0

// Package placeupgrade tests a rolling update from the previous release and the way back, with real processes under
// load, on the embedded database and on PostgreSQL. Package soak runs the same workload, [Ledger], under its faults.
//
//	go test ./internal/test/placeupgrade -v -run UpdateAndRollback -timeout 30m
//
// The test builds testdata/node and the banyan command twice: with this tree, and with the sources of previousRelease
// from the git history. See needs.Commit for a clone without that commit.
//
// TestRosterAndPoolsInAMixedCluster does the same with testdata/boot, which has no database.
//
// # Change an API
//
// testdata/node must compile with both libraries. Declare what differs under one name in its files build_current.go and
// build_previous.go. The latter is what a user has today, and the former what the changelog's upgrade step makes of it.
//
// # Add a feature or a format
//
// Use it in a file of testdata/node, and list its operations and checks in senders and checks. The audit after the
// rollback then shows that the current build writes nothing that the previous one cannot read, and the audits after
// "banyan db upgrade" that the new format loses nothing.
package placeupgrade
