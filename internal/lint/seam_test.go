// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/seam/revision"
)

// contribImports returns the imports within this repository of each directory of contrib, without test code.
func contribImports(t *testing.T) map[string][]string {
	imports := map[string][]string{}
	err := fs.WalkDir(os.DirFS(root), "contrib", func(name string, _ fs.DirEntry, err error) error {
		dir := path.Dir(name)
		if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(dir, "test") {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range f.Imports {
			if imported := strings.Trim(spec.Path.Value, `"`); ours(imported) {
				imports[dir] = append(imports[dir], rel(imported))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return imports
}

func isFit(dir string) bool { return strings.HasSuffix(dir, "/internal/fit") }

// TestSeamIsChecked fails if a contrib package imports from internal/ without checking the revision.
func TestSeamIsChecked(t *testing.T) {
	isInternal := func(imported string) bool { return strings.HasPrefix(imported, "internal/") }
	for dir, imports := range contribImports(t) {
		if i := slices.IndexFunc(imports, isInternal); i >= 0 && !isFit(dir) && !slices.ContainsFunc(imports, isFit) {
			t.Errorf("%s imports %s, so it must import the package internal/fit of its module", dir, imports[i])
		}
	}
}

// TestSeamMismatch builds each module's check against a root of another revision.
func TestSeamMismatch(t *testing.T) {
	current, err := filepath.Abs(filepath.Join(root, "internal/seam/revision/doc.go"))
	next, overlay := filepath.Join(t.TempDir(), "next.go"), filepath.Join(t.TempDir(), "overlay.json")
	if err := errors.Join(err,
		os.WriteFile(next, fmt.Appendf(nil, "package revision; const Number = %d", revision.Number+1), 0o666),
		os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace": {%q: %q}}`, current, next), 0o666)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"contrib/postgres", "contrib/otel", "contrib/consul"} {
		out, err := exec.Command("go", "build", "-C", filepath.Join(root, name), "-overlay", overlay, "./internal/fit").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "/"+name+"@VERSION") {
			t.Errorf("%s: got %v and %q, want an error with the remedy", name, err, out)
		}
	}
}
