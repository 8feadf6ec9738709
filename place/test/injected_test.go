// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"flag"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/inject"
)

var injectBugs = flag.Bool("inject-bugs", false, "run TestInjectedBugsAreFound, which compiles the package once for each bug")

// TestInjectedBugsAreFound checks that the crash tests fail when a mechanism that they stand for is broken:
//
//	go test ./place/test -run InjectedBugs -inject-bugs
func TestInjectedBugsAreFound(t *testing.T) {
	if !*injectBugs {
		t.Skip("needs -inject-bugs")
	}
	for name, bug := range map[string]struct{ file, correct, broken, test string }{
		"no outcome in the record": {"internal/store/record.go", "r.Calls.encode()", "nil", "TestKilledHolderCostsAPause"},
		"no receipt":               {"internal/store/changes.go", "if len(c.Receipts)+len(c.Statements) == 0 {", "if true {", "TestPostsSurviveEveryCrash"},
		"no inbox":                 {"internal/store/inbox.go", "found || d.Seq < st.floor", "found && false", "TestPostsSurviveEveryCrash"},
		"outbox outside the commit": {"internal/store/changes.go", "writes = append(writes, q.write())",
			"inner := done; done = func(err error) { inner(err); e.rows.Commit([]Row{q.write()}, func(error) {}) }", "TestPostsSurviveEveryCrash"},
	} {
		t.Run(name, func(t *testing.T) {
			out := inject.Bug{File: "place/" + bug.file, Correct: bug.correct, Broken: bug.broken}.Test(t, "-run", bug.test, ".")
			if !strings.Contains(out, "--- FAIL: "+bug.test+"/") {
				t.Errorf("%s has not failed at a crash:\n%.2000s", bug.test, out)
			}
		})
	}
}
