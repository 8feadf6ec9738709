// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import "testing"

// TestExample is not in example_test.go, because the documentation shows that whole file only if it has no tests.
func TestExample(t *testing.T) { testVotesSurviveFailover(t) }
