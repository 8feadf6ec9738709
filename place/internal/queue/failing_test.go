// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestFailingCountsRepeatedFailuresUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFailing()
		f.Note("short", time.Second)
		f.Note("long", time.Hour)
		f.Note("fixed", time.Hour)
		f.Forget("fixed")
		expect(t, "count", f.Count(), 2)
		pass(2 * time.Minute)
		expect(t, "count after a missed retry", f.Count(), 1)
	})
}

func TestFullFailingSetOnlyRenews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFailing()
		for i := range maxFailing + 10 {
			f.Note(fmt.Sprint(i), time.Second)
		}
		expect(t, "count", f.Count(), maxFailing)
		f.Note("0", time.Hour)
		pass(2 * time.Minute)
		expect(t, "count of the renewed", f.Count(), 1)
	})
}
