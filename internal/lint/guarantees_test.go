// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/banyan-go/banyan/internal/test/guarantees"
)

// TestGuaranteesRunBeforeAMerge checks that .ci/run can run each test that a guarantee names. The script itself fails
// if one is skipped after all.
func TestGuaranteesRunBeforeAMerge(t *testing.T) {
	list, err := guarantees.Read(root)
	if err != nil {
		t.Fatal(err)
	}
	packages := map[string]testFunctions{}
	for _, test := range list.Tests {
		if packages[test.Dir] == nil {
			packages[test.Dir] = readTestFunctions(t, filepath.Join(root, test.Dir))
		}
		if err := packages[test.Dir].check(test.Name); err != nil && !test.IsDrill() {
			t.Errorf("%s names %s, which %v.\n\tFix: name a test that always runs. "+
				"Use package needs for a test that is slow or needs a program.", guarantees.Page, test, err)
		}
	}
	for number, tests := range list.ByNumber {
		if !slices.ContainsFunc(tests, func(test guarantees.Test) bool { return !test.IsDrill() }) {
			t.Errorf("guarantee %d names only drills, which run at night.\n\tFix: also name a quicker test.", number)
		}
	}
	script, err := os.ReadFile(filepath.Join(root, ".ci", "run"))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		`choose ".*\bguarantees\b.*"`,
		`guarantees\(\) { go test ./internal/test/guarantees -run NamedTestsPass -named `,
		`if runs guarantees; then\n  step ".*" guarantees$`,
	} {
		if !regexp.MustCompile("(?m)^" + line).Match(script) {
			t.Errorf(".ci/run has no line that matches %s.\n\tFix: restore its part \"guarantees\".", line)
		}
	}
	if readTestFunctions(t, filepath.Join(root, "internal", "test", "guarantees"))["TestNamedTestsPass"] == nil {
		t.Error(".ci/run selects TestNamedTestsPass, which does not exist.\n\tFix: restore its name.")
	}
}

func TestSkippedGuaranteesAreFound(t *testing.T) {
	dir := t.TempDir()
	for name, source := range map[string]string{
		"a_test.go": `package a
			func TestPlain(t *T)    { needs.Time(t); start(t) }
			func TestSkips(t *T)    { t.Run("", func(t *T) { t.Skipf("") }) }
			func TestIndirect(t *T) { run(start, gate) }
			func start(t *T)        { start(t) }
			func gate(t *T)         { t.SkipNow() }`,
		"b_test.go": "//go:build soak\n\npackage a\n\nfunc TestTagged(t *T) {}",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	functions := readTestFunctions(t, dir)
	for name, want := range map[string]string{
		"TestPlain":    "<nil>",
		"TestSkips":    "can be skipped by TestSkips",
		"TestIndirect": "can be skipped by gate",
		"TestTagged":   "is not in the default build",
		"TestGone":     "is not in the default build",
	} {
		if got := fmt.Sprint(functions.check(name)); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// testFunctions are the functions, by name, in the test files of a package that a build for Linux includes.
type testFunctions map[string]*ast.FuncDecl

func readTestFunctions(t *testing.T, dir string) testFunctions {
	t.Helper()
	linux := build.Default
	linux.GOOS, linux.GOARCH = "linux", "amd64"
	pkg, err := linux.ImportDir(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	functions := testFunctions{}
	for _, name := range slices.Concat(pkg.TestGoFiles, pkg.XTestGoFiles) {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil {
				functions[f.Name.Name] = f
			}
		}
	}
	return functions
}

// check returns an error if the test is missing, or if it or a function that it uses can skip it.
func (functions testFunctions) check(test string) error {
	if functions[test] == nil {
		return fmt.Errorf("is not in the default build")
	}
	used := []string{test}
	for i := 0; i < len(used); i++ {
		for node := range ast.Preorder(functions[used[i]]) {
			switch node := node.(type) {
			case *ast.Ident:
				if functions[node.Name] != nil && !slices.Contains(used, node.Name) {
					used = append(used, node.Name)
				}
			case *ast.CallExpr:
				if isSkip(node) {
					return fmt.Errorf("can be skipped by %s", used[i])
				}
			}
		}
	}
	return nil
}

func isSkip(call *ast.CallExpr) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, method.Sel.Name) {
		return false
	}
	// Other types have such methods too, but their variables have other names.
	receiver, ok := method.X.(*ast.Ident)
	return ok && (receiver.Name == "t" || receiver.Name == "tb")
}
