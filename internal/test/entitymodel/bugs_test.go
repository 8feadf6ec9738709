// SPDX-License-Identifier: Apache-2.0

package entitymodel

import (
	"flag"
	"regexp"
	"testing"

	"github.com/banyan-go/banyan/internal/test/inject"
)

var bugs = flag.Bool("bugs", false, "run TestInjectedBugsAreFound, which compiles the package once for each bug")

func TestInjectedBugsAreFound(t *testing.T) {
	if !*bugs {
		t.Skip("needs -bugs")
	}
	const lostEntry = "the consumer (got .* after|of .* has missed)"
	for name, bug := range map[string]struct {
		inject.Bug
		faults, symptom string
	}{
		"refusals are not stored": {inject.Bug{File: "place/activation_once.go",
			Correct: "c.sort != stampNumbered && c.outcome[0] != outcomeRetry", Broken: "c.sort == stampOnce && c.outcome[0] != outcomeRetry"},
			"kill,power", "took effect twice"},
		"a jump of the clock is followed": {inject.Bug{File: "internal/wallclock/clock.go", Correct: "now.Time = steady", Broken: "_ = steady"},
			"clock", "(fired early|no deletion explains that)"},
		"a deletion has no receipt": {inject.Bug{File: "place/delete.go", Correct: "done, err := a.storedReceipt(ctx, s.receiptID(), s)", Broken: "done, err := a.storedReceipt(ctx, \"-\", s)"},
			"reset", "no deletion explains that"},
		"a failed batch is skipped": {inject.Bug{File: "place/internal/logs/feeder.go",
			Correct: "f.call(ctx, batch, shares); err != nil", Broken: "f.call(ctx, batch, shares); err != nil && ctx.Err() != nil"},
			"move", lostEntry},
		"a deletion does not wait for consumers": {inject.Bug{File: "place/internal/logs/book.go",
			Correct: "c.Log != e.Log || e.Seq <= last", Broken: "true || e.Seq <= last"},
			"move", lostEntry},
		// Without latency, a consumer rarely reads between two commits that finish out of order.
		"a consumer overtakes an open commit": {inject.Bug{File: "place/internal/logs/book.go", Correct: "end = b.open[0]", Broken: "_ = b.open[0]"},
			"slow", lostEntry},
	} {
		t.Run(name, func(t *testing.T) {
			out := bug.Test(t, "-run", "TestModel", ".", "-seeds", "40", "-faults", bug.faults)
			found := regexp.MustCompile(`VIOLATION with -seed \d+: .*?` + bug.symptom).FindString(out)
			if t.Log(found); found == "" {
				t.Errorf("the check has not reported %q:\n%.2000s", bug.symptom, out)
			}
		})
	}
}
