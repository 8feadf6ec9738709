// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxShellLines limits the generic functions that a program instantiates for each of its messages or tables.
const maxShellLines = 24

func TestGenericShellsAreThin(t *testing.T) {
	paths, _ := filepath.Glob(filepath.Join(root, "*.go"))
	paths = append(paths, filepath.Join(root, "db", "table.go"), filepath.Join(root, "db", "table_dirty.go"))
	fset := token.NewFileSet()
	for _, path := range paths {
		file, err := parser.ParseFile(fset, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || !isGeneric(f) || strings.HasSuffix(path, "_test.go") {
				continue
			}
			if lines := fset.Position(f.End()).Line - fset.Position(f.Pos()).Line; lines > maxShellLines {
				t.Errorf("%s: %s has %d lines, which are compiled for each type.\n\tFix: move the logic into a function "+
					"without type parameters; see ADR 066.", fset.Position(f.Pos()), f.Name, lines)
			}
		}
	}
}

// maxServiceFunctions limits what the compiler generates for a service of 19 functions.
const maxServiceFunctions = 1400

// privateGenerics are parts of the names of functions that only the library needs.
var privateGenerics = []string{
	"cockroachdb/", "btree", "memberlist", "/db.Table[", "/pg.", "/internal/restart.", "/internal/fair.",
	"/place.recentMap[", "/place.outbox[", "/place.desk]",
}

// TestServiceCompilesFewFunctions notices a field or method that leads the compiler past the handles of ADR 066.
func TestServiceCompilesFewFunctions(t *testing.T) {
	const fix = "\n\tFix: put the new field behind a handle, or make the new method a function; see ADR 066."
	functions := compiledFunctions(t, "./examples/00-service")
	t.Logf("%d functions", len(functions))
	if !slices.Contains(functions, "main.newShow") {
		t.Fatalf("main.newShow is not among the %d functions that were found", len(functions))
	}
	if len(functions) > maxServiceFunctions {
		t.Errorf("examples/00-service compiles %d functions, more than %d.%s", len(functions), maxServiceFunctions, fix)
	}
	for _, part := range privateGenerics {
		// A shape lists the types of a struct's fields, which does not compile their methods.
		found := func(name string) bool { return strings.Contains(name, part) && !strings.Contains(name, "struct {") }
		if i := slices.IndexFunc(functions, found); i >= 0 {
			t.Errorf("examples/00-service compiles %s.%s", functions[i], fix)
		}
	}
}

// compiledFunctions returns the names of the functions in the archive of a package.
func compiledFunctions(t *testing.T, pkg string) (names []string) {
	t.Helper()
	run := func(args ...string) string {
		cmd := exec.Command("go", args...)
		cmd.Dir = root
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", cmd, err)
		}
		return string(out)
	}
	archive := strings.TrimSpace(run("list", "-export", "-f", "{{.Export}}", pkg))
	for _, match := range textSymbol.FindAllStringSubmatch(run("tool", "nm", archive), -1) {
		names = append(names, match[1])
	}
	return names
}

var textSymbol = regexp.MustCompile(`(?m)^ *[0-9a-f]+ [Tt] (.*)$`)

func isGeneric(f *ast.FuncDecl) bool {
	if f.Recv == nil {
		return f.Type.TypeParams != nil
	}
	return strings.Contains(types.ExprString(f.Recv.List[0].Type), "[")
}
