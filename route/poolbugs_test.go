// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/inject"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var bugs = inject.Switched{
	"stop before the fence": {
		File:    "route/poolhandover.go",
		Correct: "h.dir.withdraw(list)",
		Broken: `h.dir.withdraw(list)
			for _, w := range workers { w.departure.fenced = BUG }
			if BUG { h.continueDepartures() }`,
	},
	"serve ahead of the predecessor's casts": {
		File:    "route/poolserver.go",
		Correct: "if moves && !p.isHostless(old) &&",
		Broken:  "if !BUG && moves && !p.isHostless(old) &&",
	},
	"start workers next to those that run": {
		File:    "route/poollead.go",
		Correct: "leaves || p.running(w.PID) {",
		Broken:  "BUG || leaves || p.running(w.PID) {",
	},
}

func TestPoolHistoriesFindInjectedBugs(t *testing.T) {
	needs.Time(t)
	binary := bugs.Compile(t)
	for name := range bugs {
		run := exec.Command(binary, "-test.run", "^TestPoolHistories$", "-test.failfast")
		run.Env = append(os.Environ(), inject.Switch(name))
		if out, _ := run.CombinedOutput(); !strings.Contains(string(out), "--- FAIL: TestPoolHistories/") {
			t.Errorf("%q was not found:\n%s", name, out)
		}
	}
}
