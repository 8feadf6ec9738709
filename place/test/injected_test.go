// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var injectBugs = flag.Bool("inject-bugs", false, "run TestInjectedBugsAreFound, which compiles the package once for each bug")

// TestInjectedBugsAreFound checks that the crash tests fail when a mechanism that they stand for is broken:
//
//	go test ./place -run InjectedBugs -inject-bugs
func TestInjectedBugsAreFound(t *testing.T) {
	if !*injectBugs {
		t.Skip("needs -inject-bugs")
	}
	for name, bug := range map[string]struct{ file, correct, broken, test string }{
		"no outcome in the record": {"internal/store/record.go", "r.Calls.encode()", "nil", "TestKilledHolderCostsAPause"},
		"no receipt":               {"internal/store/changes.go", "if len(c.Receipts) == 0 {", "if true {", "TestPostsSurviveEveryCrash"},
		"no inbox":                 {"internal/store/inbox.go", "found || d.Seq < st.floor", "found && false", "TestPostsSurviveEveryCrash"},
		"outbox outside the commit": {"internal/store/changes.go", "writes = append(writes, q.write())",
			"inner := done; done = func(err error) { inner(err); e.rows.Commit([]Row{q.write()}, func(error) {}) }", "TestPostsSurviveEveryCrash"},
	} {
		t.Run(name, func(t *testing.T) {
			file, err := filepath.Abs(bug.file)
			must(t, err)
			source, err := os.ReadFile(file)
			if must(t, err); !strings.Contains(string(source), bug.correct) {
				t.Fatalf("%s does not contain %q", bug.file, bug.correct)
			}
			changed, overlay := filepath.Join(t.TempDir(), "changed.go"), filepath.Join(t.TempDir(), "overlay.json")
			config, err := json.Marshal(map[string]map[string]string{"Replace": {file: changed}})
			must(t, err)
			must(t, os.WriteFile(changed, []byte(strings.Replace(string(source), bug.correct, bug.broken, 1)), 0o600))
			must(t, os.WriteFile(overlay, config, 0o600))
			out, _ := exec.Command("go", "test", "-vet=off", "-failfast", "-overlay", overlay, "-run", bug.test, ".").CombinedOutput()
			if !strings.Contains(string(out), "--- FAIL: "+bug.test+"/") {
				t.Errorf("%s has not failed at a crash:\n%.2000s", bug.test, out)
			}
		})
	}
}
