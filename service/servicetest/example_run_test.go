// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import "testing"

// These tests are not in the files of their examples, because the documentation shows a whole file only if it
// has no tests.

func TestExample(t *testing.T)           { testVotesSurviveFailover(t) }
func TestExampleRunService(t *testing.T) { testForecast(t) }
func TestExampleEveryCrash(t *testing.T) { testDepositAppliesOnce(t) }
