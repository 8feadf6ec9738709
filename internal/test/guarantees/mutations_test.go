// SPDX-License-Identifier: Apache-2.0

package guarantees

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/inject"
)

var (
	runMutations = flag.Bool("mutations", false, "run TestMutationsAreCaught, which compiles Banyan again")
	binariesDir  = flag.String("binaries", "", "keep the mutated test binaries in this directory")
)

const root = "../../.."

// mutation is a plausible mistake that breaks a guarantee.
type mutation struct {
	guarantee int
	name      string // what goes wrong, such as "repeat-keeps-old-expiry"
	caughtBy  string // one of the guarantee's tests, as the page writes it
	changes   []inject.Bug
}

func (m mutation) id() string { return fmt.Sprintf("%d-%s", m.guarantee, m.name) }

// change replaces the only occurrence of correct in a file. The new text must behave as the old one unless the word
// BUG in it is true.
func change(file, correct, broken string) []inject.Bug {
	return []inject.Bug{{File: file, Correct: correct, Broken: broken}}
}

func mutations() []mutation {
	return slices.Concat(runtimeMutations, stateMutations, workMutations, tableMutations)
}

func switched() inject.Switched {
	bugs := inject.Switched{}
	for _, m := range mutations() {
		for i, bug := range m.changes {
			bugs[fmt.Sprintf("%s/%d", m.id(), i)] = bug
		}
	}
	return bugs
}

func readList(t *testing.T) List {
	t.Helper()
	list, err := Read(root)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// TestMutationsFit notices a change to the code that a mutation replaces, without compiling anything.
func TestMutationsFit(t *testing.T) { switched().Apply(t) }

func TestEachGuaranteeHasAMutation(t *testing.T) {
	list := readList(t)
	mutated := map[int]bool{}
	for _, m := range mutations() {
		mutated[m.guarantee] = true
		if !slices.Contains(list.ByNumber[m.guarantee], m.catcher()) {
			t.Errorf("%s is caught by %s, which guarantee %d does not name", m.id(), m.caughtBy, m.guarantee)
		}
	}
	for number := range list.ByNumber {
		if !mutated[number] {
			t.Errorf("guarantee %d has no mutation.\n\tFix: add one to a table of this package.", number)
		}
	}
}

func (m mutation) catcher() Test {
	dir, name, _ := strings.Cut(m.caughtBy, ".")
	return Test{Dir: dir, Name: name}
}

// TestMutationsAreCaught checks that a named test fails with each mutation, and passes on the same build without it.
func TestMutationsAreCaught(t *testing.T) {
	if !*runMutations {
		t.Skip("needs -mutations")
	}
	build := &mutatedBuild{overlay: switched().Overlay(t), dir: *binariesDir, binaries: map[string]string{}}
	if build.dir == "" {
		build.dir = t.TempDir()
	}
	passes := map[Test]bool{}
	for _, m := range mutations() {
		t.Run(m.id(), func(t *testing.T) {
			test := m.catcher()
			out, err := build.run(t, test, m.id())
			if err == nil {
				t.Fatalf("%s passes with the mutation", test)
			}
			if !strings.Contains(out, "--- FAIL: "+test.Name) {
				t.Fatalf("%s has crashed or timed out, and has not reported a failure:\n%.4000s", test, out)
			}
			t.Logf("%.600s", out[strings.Index(out, "--- FAIL: "):])
			if passes[test] {
				return
			}
			if out, err := build.run(t, test, ""); err != nil {
				t.Fatalf("%s also fails without the mutation:\n%.4000s", test, out)
			}
			passes[test] = true
		})
	}
}

// mutatedBuild compiles and runs tests with all mutations, of which the environment turns on one.
type mutatedBuild struct {
	overlay  string
	dir      string
	binaries map[string]string // by the directory of the package
}

// command returns a command whose calls of the go command see the mutations, because some tests build programs.
func (b *mutatedBuild) command(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = filepath.Join(root, dir)
	flags := ""
	for _, variable := range cmd.Environ() {
		if value, ok := strings.CutPrefix(variable, "GOFLAGS="); ok {
			flags = value
		}
	}
	cmd.Env = append(cmd.Environ(), "GOFLAGS="+flags+" -vet=off -overlay="+b.overlay)
	return cmd
}

func (b *mutatedBuild) run(t *testing.T, test Test, mutation string) (string, error) {
	t.Helper()
	binary := b.binaries[test.Dir]
	if binary == "" {
		binary = filepath.Join(b.dir, strings.ReplaceAll(test.Dir, "/", "-")+".test")
		if out, err := b.command(test.Dir, "go", "test", "-c", "-o", binary).CombinedOutput(); err != nil {
			t.Fatalf("compile %s with the mutations: %v\n%s", test.Dir, err, out)
		}
		b.binaries[test.Dir] = binary
	}
	cmd := b.command(test.Dir, binary, "-test.failfast", "-test.timeout=20m", "-test.run=^"+test.Name+"$")
	cmd.Env = append(cmd.Env, inject.Switch(mutation), "BANYAN_TESTS=") // the few seeds that .ci/run tries
	out, err := cmd.CombinedOutput()
	return string(out), err
}
