// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// listed is what go list tells of a package.
type listed struct {
	ImportPath, Dir string
	ForTest         string
	GoFiles, Deps   []string
	ImportMap       map[string]string
	Module          *struct{ Main bool }
}

// TestTypesElsewhere type-checks all packages and their tests for macOS and Windows. Compiling them would take minutes,
// and only names and types differ between systems. .ci/run selects it by name.
func TestTypesElsewhere(t *testing.T) {
	needs.Time(t)
	for _, system := range []string{"darwin/arm64", "windows/amd64"} {
		t.Run(system, func(t *testing.T) {
			built, errs := checkTypes(t, system, "-test")
			for _, err := range errs {
				t.Error(err)
			}
			if len(built) < 50 {
				t.Errorf("only %d packages of this module were checked", len(built))
			}
			if len(errs) == 0 && !slices.Contains(built, module+"/banyantest_test ["+module+"/banyantest.test]") {
				t.Error("the tests were not checked")
			}
		})
	}
}

func Test32BitTargetsFailWithOneMessage(t *testing.T) {
	needs.Time(t)
	for _, system := range []string{"linux/386", "linux/arm"} {
		built, errs := checkTypes(t, system)
		if len(errs) != 1 || !strings.Contains(errs[0].Error(), "requires_a_64_bit") {
			t.Errorf("%s: want only the error of internal/term/require64bit.go, got:\n%v", system, errors.Join(errs...))
		}
		for _, name := range []string{"backup", "cluster/discover", "internal/epmd"} {
			if !slices.Contains(built, "github.com/banyan-go/banyan/"+name) {
				t.Errorf("%s: package %s no longer builds", system, name)
			}
		}
	}
}

// checkTypes type-checks this module for a GOOS/GOARCH pair, and returns the packages that would build and the errors
// of the others. Like go build, it skips a package if one of its dependencies has errors. flags are for go list.
func checkTypes(t *testing.T, system string, flags ...string) (built []string, errs []error) {
	goos, goarch, _ := strings.Cut(system, "/")
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,ForTest,GoFiles,Deps,ImportMap,Module")
	list.Args = slices.Concat(list.Args, flags, []string{"./..."})
	list.Dir = root
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	packages := json.NewDecoder(bytes.NewReader(out)) // dependencies come first
	failed := map[string]bool{}
	known := map[string]*types.Package{"unsafe": types.Unsafe}
	for {
		var p listed
		if err := packages.Decode(&p); errors.Is(err, io.EOF) {
			return built, errs
		} else if err != nil {
			t.Fatal(err)
		}
		if p.ImportPath == "unsafe" || slices.ContainsFunc(p.Deps, func(dep string) bool { return failed[dep] }) {
			continue
		}
		if strings.HasSuffix(p.ImportPath, ".test") { // the generated main package of a test
			continue
		}
		own := p.Module != nil && p.Module.Main
		// "p [q.test]" is a copy of p for the tests of q. Its function bodies are new only if it has those tests.
		path, _, _ := strings.Cut(p.ImportPath, " ")
		repeated := p.ForTest != "" && p.ForTest != strings.TrimSuffix(path, "_test")
		fset := token.NewFileSet()
		files := make([]*ast.File, 0, len(p.GoFiles))
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		config := types.Config{
			IgnoreFuncBodies: !own || repeated,
			FakeImportC:      true,
			Sizes:            types.SizesFor("gc", goarch),
			Importer:         importMap{known, p.ImportMap},
			Error: func(err error) {
				if own {
					errs, failed[p.ImportPath] = append(errs, err), true
				}
			},
		}
		known[p.ImportPath], _ = config.Check(path, fset, files, nil) // config.Error collects the errors
		if own && !failed[p.ImportPath] {
			built = append(built, p.ImportPath)
		}
	}
}

// importMap finds packages that are known already.
type importMap struct {
	known  map[string]*types.Package
	actual map[string]string // for vendored ones of the standard library
}

func (m importMap) Import(name string) (*types.Package, error) {
	if actual, ok := m.actual[name]; ok {
		name = actual
	}
	if p := m.known[name]; p != nil {
		return p, nil
	}
	return nil, errors.New(name + " was not listed before who imports it")
}
