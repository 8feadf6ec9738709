// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"testing"
)

// maxAssigned is how many separate values one statement may assign. The results of one call count as one.
const maxAssigned = 3

// packedActions returns the places in a file that do several things on one line.
func packedActions(name, text string) (findings []string, _ error) {
	fset := token.NewFileSet()
	parsed, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	report := func(n ast.Node, problem string) {
		findings = append(findings, fmt.Sprintf("%s:%d: %s", name, fset.Position(n.Pos()).Line, problem))
	}
	for n := range ast.Preorder(parsed) {
		if header := headerOf(n); header != nil && !declares(header) {
			report(header, "a side effect in the header of an if or switch")
		}
		if values := valuesOf(n); values > maxAssigned {
			report(n, fmt.Sprintf("%d assignments in one statement", values))
		}
	}
	return findings, nil
}

func headerOf(n ast.Node) ast.Stmt {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init
	case *ast.SwitchStmt:
		return n.Init
	case *ast.TypeSwitchStmt:
		return n.Init
	}
	return nil
}

// declares reports whether a statement is a :=. In a header, all its variables are new.
func declares(s ast.Stmt) bool {
	assignment, ok := s.(*ast.AssignStmt)
	return ok && assignment.Tok == token.DEFINE
}

func valuesOf(n ast.Node) int {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return len(n.Rhs)
	case *ast.ValueSpec:
		return len(n.Values)
	}
	return 0
}

func TestOneActionPerLine(t *testing.T) {
	for _, f := range newFiles(t) {
		findings, err := packedActions(f.path, f.text)
		if err != nil {
			t.Error(err)
		}
		for _, finding := range findings {
			t.Errorf("%s.\n\tFix: give each action a line of its own.", finding)
		}
	}
}

func TestPackedActionsAreFound(t *testing.T) {
	const source = `package p
func f() {
	if err := g(); err != nil {}
	if err = g(); err != nil {}
	switch n++; {}
	if a {} else if g(); b {}
	a, b, c = 1, 2, 3
	a, b, c, d = g()
	a, b, c, d := 1, 2, 3, 4
}`
	const header = ": a side effect in the header of an if or switch"
	want := []string{"p.go:4" + header, "p.go:5" + header, "p.go:6" + header, "p.go:9: 4 assignments in one statement"}
	if got, err := packedActions("p.go", source); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
