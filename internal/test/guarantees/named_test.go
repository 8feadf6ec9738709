// SPDX-License-Identifier: Apache-2.0

package guarantees

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

var (
	runNamed   = flag.Bool("named", false, "run TestNamedTestsPass, which takes minutes")
	earlierRun = flag.String("after", "", "a `file` with the output of go test -json; what has passed there is not repeated")
)

// TestNamedTestsPass runs the named tests of each package. Since -run selects them, the slow ones run too.
func TestNamedTestsPass(t *testing.T) {
	if !*runNamed {
		t.Skip("needs -named")
	}
	earlier := map[Test][]byte{}
	if *earlierRun != "" {
		events, err := os.ReadFile(*earlierRun)
		if err != nil {
			t.Fatal(err)
		}
		earlier = eventsByTest(events)
	}
	names := map[string][]string{}
	for _, test := range readList(t).Tests {
		if !test.IsDrill() && checkResults(earlier[test], []string{test.Name}) != nil {
			names[test.Dir] = append(names[test.Dir], test.Name)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(names)) {
		t.Run(dir, func(t *testing.T) {
			t.Parallel()
			pattern := "^(" + strings.Join(names[dir], "|") + ")$"
			cmd := exec.Command("go", "test", "-json", "-count=1", "-timeout=20m", "-run", pattern, "./"+dir)
			cmd.Dir = root
			cmd.Stderr = t.Output()
			events, runErr := cmd.Output()
			if err := errors.Join(checkResults(events, names[dir]), runErr); err != nil {
				t.Error(err)
			}
		})
	}
}

// event is a line in the output of go test -json.
type event struct{ Action, Package, Test, Output string }

// eventsByTest splits the output of go test -json by test function.
func eventsByTest(events []byte) map[Test][]byte {
	const module = "github.com/banyan-go/banyan"
	byTest := map[Test][]byte{}
	for line := range bytes.Lines(events) {
		var e event
		if json.Unmarshal(line, &e) != nil {
			continue // then its test runs again
		}
		test := Test{Dir: path.Join(".", strings.TrimPrefix(e.Package, module))}
		test.Name, _, _ = strings.Cut(e.Test, "/")
		byTest[test] = append(byTest[test], line...)
	}
	return byTest
}

func TestEarlierRunCountsOnlyForItsPackage(t *testing.T) {
	earlier := eventsByTest([]byte(`{"Action":"pass","Package":"github.com/banyan-go/banyan/a","Test":"TestA"}
{"Action":"pass","Package":"github.com/banyan-go/banyan","Test":"TestA"}
{"Action":"skip","Package":"github.com/banyan-go/banyan/b","Test":"TestA/slow"}
{"Action":"pass","Package":"github.com/banyan-go/banyan/b","Test":"TestA"}`))
	for dir, want := range map[string]bool{"a": true, ".": true, "b": false, "c": false} {
		if passed := checkResults(earlier[Test{dir, "TestA"}], []string{"TestA"}) == nil; passed != want {
			t.Errorf("in %s, it counts as passed: %v", dir, passed)
		}
	}
}

// missedCrashPoint is why servicetest.EveryCrash skips a subtest when a run has fewer steps than the first one.
const missedCrashPoint = "servicetest: the scenario did not reach this step again"

// checkResults returns an error unless each of the tests has passed, and no subtest was skipped. It accepts missed
// crash points if they are at most a quarter of the subtests.
func checkResults(events []byte, names []string) error {
	var problems []error
	passed := map[string]bool{}
	passes, misses := map[string]int{}, map[string]int{} // of subtests, by test function
	output := map[string][]byte{}                        // by test; the output of the build and of the package is under ""
	for decoder := json.NewDecoder(bytes.NewReader(events)); ; {
		var e event
		err := decoder.Decode(&e)
		if err == io.EOF {
			break
		}
		if err != nil {
			return fmt.Errorf("read the output of go test: %w", err)
		}
		output[e.Test] = append(output[e.Test], e.Output...)
		function, _, isSubtest := strings.Cut(e.Test, "/") // the name of a crash point may have slashes too
		switch e.Action {
		case "pass":
			passed[e.Test] = true
			if isSubtest {
				passes[function]++
			}
			delete(output, e.Test)
		case "skip":
			if bytes.Contains(output[e.Test], []byte(missedCrashPoint)) {
				misses[function]++
			} else {
				problems = append(problems, fmt.Errorf("%s was skipped", e.Test))
			}
		}
	}
	for name, n := range misses {
		if 3*n > passes[name] {
			problems = append(problems, fmt.Errorf("%s has missed %d of %d crash points", name, n, n+passes[name]))
		}
	}
	for _, name := range names {
		if !passed[name] {
			problems = append(problems, fmt.Errorf("%s has not passed", name))
		}
	}
	if problems == nil {
		return nil
	}
	for _, test := range slices.Sorted(maps.Keys(output)) {
		problems = append(problems, errors.New(abridge(output[test])))
	}
	return errors.Join(problems...)
}

// abridge keeps both ends of a long output. A panic is at its beginning, and a failed assertion at its end.
func abridge(output []byte) string {
	const keep = 4000
	if len(output) <= 2*keep {
		return string(output)
	}
	return fmt.Sprintf("%s\n...\n%s", output[:keep], output[len(output)-keep:])
}

func TestOnlyAPassCounts(t *testing.T) {
	const pass = `{"Action":"pass","Test":"TestA"}`
	const point = `{"Action":"pass","Test":"TestA/x"}`
	const missed = `{"Action":"output","Test":"TestA/y","Output":"` + missedCrashPoint + `"}` +
		`{"Action":"skip","Test":"TestA/y"}`
	for events, want := range map[string]string{
		point + point + point + missed + pass:       "<nil>",
		point + missed + pass:                       "TestA has missed 1 of 2",
		pass:                                        "<nil>",
		`{"Action":"pass"}`:                         "TestA has not passed",
		`{"Action":"skip","Test":"TestA"}`:          "TestA was skipped",
		`{"Action":"skip","Test":"TestA/x"}` + pass: "TestA/x was skipped",
		`{"Action":"output","Test":"TestA","Output":"got 2"}{"Action":"fail","Test":"TestA"}`: "got 2",
		`{"Action":"build-output","Output":"undefined: x"}`:                                   "undefined: x",
		"no JSON": "read the output",
	} {
		if got := fmt.Sprint(checkResults([]byte(events), []string{"TestA"})); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", events, got, want)
		}
	}
}

func TestPageIsRead(t *testing.T) {
	list, err := parse("See `b.TestB`.\n| 1 | Text | `a/x.TestA`, `b.TestB` |\n")
	a, b := Test{"a/x", "TestA"}, Test{"b", "TestB"}
	if err != nil || !slices.Equal(list.Tests, []Test{a, b}) || !slices.Equal(list.ByNumber[1], []Test{a, b}) {
		t.Errorf("got %v, %v", list, err)
	}
	for page, want := range map[string]string{
		"| 1 | `a.TestA`, `TestB` |":           "names TestB without its package",
		"| 1 | Text |":                         "names no test",
		"| 1 | `a.TestA` |\n| 1 | `a.TestB` |": "two guarantees",
	} {
		if _, err := parse(page); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", page, err, want)
		}
	}
}
