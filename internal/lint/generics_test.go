// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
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

func isGeneric(f *ast.FuncDecl) bool {
	if f.Recv == nil {
		return f.Type.TypeParams != nil
	}
	return strings.Contains(types.ExprString(f.Recv.List[0].Type), "[")
}
