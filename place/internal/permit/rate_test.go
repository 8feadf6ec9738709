// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"
)

// A node may have used its permit before it was lost, although it has not reported that.
func TestPermitOfLostNodeCountsTowardRate(t *testing.T) {
	limits := Limits{Starts: 1, Period: time.Minute}
	for how, down := range map[string]func(string) bool{
		"silent": never,
		"down":   func(node string) bool { return node == "lost" },
	} {
		var table Table
		var book Ledger
		var seq uint64
		var elapsed time.Duration
		granted := func(node string) bool {
			seq++
			report := Report{Node: node, Seq: seq, Wants: []Want{{N: 1}}, Free: 1}
			a, _ := table.Sync(&book, limits, report, time.Unix(1e9, 0).Add(elapsed), down)
			return a.Granted[""] > 0
		}
		if !granted("lost") {
			t.Fatalf("%s: the first report got no permit", how)
		}
		for elapsed < 2*limits.Period && !granted("other") {
			elapsed += Renew
		}
		if elapsed < limits.Period || elapsed >= 2*limits.Period {
			t.Errorf("%s: the next permit came after %v, want one to two periods of %v", how, elapsed, limits.Period)
		}
	}
}
