// SPDX-License-Identifier: Apache-2.0

// Package placeupgrade tests a rolling update of package place from commit 6fe7244, with real processes under load.
//
// The test builds testdata/node twice: with this tree, and with the sources that "git archive 6fe7244" gives. It is
// skipped if that commit is missing, as in a shallow clone, unless BANYAN_REQUIRE has "git" or "all".
//
//	BANYAN_TESTS=all go test ./internal/test/placeupgrade -v
package placeupgrade
