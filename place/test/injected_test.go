// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"flag"
	"os/exec"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/inject"
)

var injectBugs = flag.Bool("inject-bugs", false, "run TestInjectedBugsAreFound, which compiles the package again")

// injectedBugs has changes to files in place/internal/store, each with the test that must notice it.
var injectedBugs = map[string]struct{ file, correct, broken, test string }{
	"no outcome in the record": {
		file:    "record.go",
		correct: "r.Calls.encode()",
		broken:  "map[bool][]byte{false: r.Calls.encode()}[BUG]",
		test:    "TestKilledHolderCostsAPause",
	},
	"no receipt": {
		file:    "changes.go",
		correct: "if len(c.Receipts)+len(c.Statements) == 0 {",
		broken:  "if len(c.Receipts)+len(c.Statements) == 0 || BUG {",
		test:    "TestPostsSurviveEveryCrash",
	},
	"no inbox": {
		file:    "inbox.go",
		correct: "found || d.Seq < st.floor",
		broken:  "(found || d.Seq < st.floor) && !BUG",
		test:    "TestPostsSurviveEveryCrash",
	},
	"outbox outside the commit": {
		file:    "changes.go",
		correct: "writes = q.appendWrites(writes, e.shard.id())",
		broken: `if BUG {
				inner := done
				done = func(err error) {
					inner(err)
					e.rows.Commit(q.appendWrites(nil, e.shard.id()), func(error) {})
				}
				continue
			}
			writes = q.appendWrites(writes, e.shard.id())`,
		test: "TestPostsSurviveEveryCrash",
	},
}

func switchedBugs() inject.Switched {
	bugs := inject.Switched{}
	for name, b := range injectedBugs {
		bugs[name] = inject.Bug{File: "place/internal/store/" + b.file, Correct: b.correct, Broken: b.broken}
	}
	return bugs
}

// TestInjectedBugsFit notices a change to the code that a bug replaces, without compiling anything.
func TestInjectedBugsFit(t *testing.T) { switchedBugs().Apply(t) }

// TestInjectedBugsAreFound checks that the crash tests fail when a mechanism that they stand for is broken:
//
//	go test ./place/test -run InjectedBugs -inject-bugs
func TestInjectedBugsAreFound(t *testing.T) {
	if !*injectBugs {
		t.Skip("needs -inject-bugs")
	}
	binary := switchedBugs().Compile(t)
	for name, bug := range injectedBugs {
		t.Run(name, func(t *testing.T) {
			test := exec.Command(binary, "-test.failfast", "-test.timeout", "1h", "-test.run", bug.test)
			test.Env = append(test.Environ(), inject.Switch(name))
			out, _ := test.CombinedOutput() // it is meant to fail
			if !strings.Contains(string(out), "--- FAIL: "+bug.test+"/") {
				t.Errorf("%s has not failed at a crash:\n%.2000s", bug.test, out)
			}
		})
	}
}
