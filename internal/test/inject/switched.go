// SPDX-License-Identifier: Apache-2.0

package inject

import (
	"fmt"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const switchVariable = "BANYAN_INJECTED_BUG"

// Switched is a set of bugs, by name, that share one build. Broken must behave as Correct unless the word BUG in it is
// true, which it is in a process whose environment has the result of Switch. A bug that needs several
// changes has the keys "name/1", "name/2" and so on.
type Switched map[string]Bug

// Switch returns the environment variable that turns a bug on.
func Switch(name string) string { return switchVariable + "=" + name }

// Active returns the name of the bug that is turned on in this process, or "".
func Active() string { return os.Getenv(switchVariable) }

// Apply returns the content of all files that the bugs change or add, by path. The test fails if a bug does not fit.
func (bugs Switched) Apply(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(bugs)) { // in a fixed order, so that the build is cached
		b := bugs[key]
		name, _, _ := strings.Cut(key, "/")
		b.Broken = strings.ReplaceAll(b.Broken, "BUG", fmt.Sprintf("(activeBug == %q)", name))
		path := b.apply(t, files)
		clause, err := parser.ParseFile(token.NewFileSet(), path, files[path], parser.PackageClauseOnly)
		check(t, err)
		const source = "package %s\n\nimport \"os\"\n\nvar activeBug = os.Getenv(%q)\n"
		files[filepath.Join(filepath.Dir(path), "active_bug.go")] = fmt.Sprintf(source, clause.Name, switchVariable)
	}
	return files
}

// Overlay returns a file for the flag -overlay of the go command, with which a build has all bugs.
func (bugs Switched) Overlay(t *testing.T) string {
	t.Helper()
	return overlay(t, bugs.Apply(t))
}

// Compile builds the test binary of the current directory with all bugs, and returns its path.
func (bugs Switched) Compile(t *testing.T) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "bugs.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", bugs.Overlay(t), "-o", binary)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("compile with the bugs: %v\n%s", err, out)
	}
	return binary
}
