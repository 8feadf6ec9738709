// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	simulator = "internal/test/simulator"
	// exemptions has a line for each name that the simulator does not use: the name, and the reason.
	exemptions = simulator + "/exempt.txt"
)

// listedFunc matches a function or a method in a file of api/.
var listedFunc = regexp.MustCompile(`(?m)^func (?:\(\w+ \*?(\w+)(?:\[.*?\])?\) )?(\w+)`)

// TestSimulatorIsComplete checks that the simulator uses every function, method and option of place and workflow.
// simulator.TestEverythingIsGenerated checks that its generator reaches those uses.
func TestSimulatorIsComplete(t *testing.T) {
	used, exempt := usedBySimulator(t), readExemptions(t)
	var listed []string
	for _, pkg := range []string{"place", "workflow"} {
		api, err := os.ReadFile(filepath.Join(root, "api", pkg+".txt"))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range listedFunc.FindAllStringSubmatch(string(api), -1) {
			listed = append(listed, qualified(pkg, m[1], m[2]))
		}
	}
	for _, name := range listed {
		switch {
		case !used[name] && exempt[name] == "":
			t.Errorf("the simulator does not use %s.\n\tFix: generate it (see docs/internals/simulator.md), or add it to %s with the reason.", name, exemptions)
		case used[name] && exempt[name] != "":
			t.Errorf("the simulator uses %s.\n\tFix: remove it from %s.", name, exemptions)
		}
	}
	for name := range exempt {
		if !slices.Contains(listed, name) {
			t.Errorf("%s is not in api/.\n\tFix: remove it from %s.", name, exemptions)
		}
	}
}

func qualified(pkg, receiver, name string) string {
	if receiver == "" {
		return pkg + "." + name
	}
	return pkg + "." + receiver + "." + name
}

func readExemptions(t *testing.T) map[string]string {
	text, err := os.ReadFile(filepath.Join(root, exemptions))
	if err != nil {
		t.Fatal(err)
	}
	reasons := map[string]string{}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			name, reason, _ := strings.Cut(line, " ")
			reasons[name] = strings.TrimSpace(reason)
		}
	}
	return reasons
}

// usedBySimulator returns the functions and methods that the simulator's code refers to, without its tests. A method
// also counts if the simulator calls it through an interface of its own that the method's type implements.
func usedBySimulator(t *testing.T) map[string]bool {
	info := typesOf(t, simulator)
	used := map[string]bool{}
	var receivers []types.Type // every type of this module that the simulator has a value of
	for _, value := range info.Types {
		if named := namedOf(value.Type); named != nil && named.Obj().Pkg() != nil && ours(named.Obj().Pkg().Path()) {
			receivers = append(receivers, value.Type)
		}
	}
	useMethod := func(receiver types.Type, name string) {
		if named := namedOf(receiver); named != nil && named.Obj().Pkg() != nil {
			used[qualified(named.Obj().Pkg().Name(), named.Obj().Name(), name)] = true
		}
	}
	for _, selection := range info.Selections {
		useMethod(selection.Recv(), selection.Obj().Name())
		wanted, isInterface := selection.Recv().Underlying().(*types.Interface)
		if !isInterface || selection.Obj().Pkg() == nil || selection.Obj().Pkg().Name() != path.Base(simulator) {
			continue
		}
		for _, receiver := range receivers {
			if types.Implements(receiver, wanted) {
				useMethod(receiver, selection.Obj().Name())
			}
		}
	}
	for _, object := range info.Uses {
		if f, ok := object.(*types.Func); ok && f.Pkg() != nil && f.Signature().Recv() == nil {
			used[qualified(f.Pkg().Name(), "", f.Name())] = true
		}
	}
	return used
}

func namedOf(t types.Type) *types.Named {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	named, _ := types.Unalias(t).(*types.Named)
	return named
}

// typesOf type-checks a package of this module against the compiled packages that it imports.
func typesOf(t *testing.T, dir string) *types.Info {
	files := token.NewFileSet()
	var syntax []*ast.File
	var imports []string
	for _, f := range readTree(t) {
		if path.Dir(f.path) != dir || !f.isGo() || f.isTest() {
			continue
		}
		parsed, err := parser.ParseFile(files, f.path, f.text, 0)
		if err != nil {
			t.Fatal(err)
		}
		syntax = append(syntax, parsed)
		for _, spec := range parsed.Imports {
			imports = append(imports, strings.Trim(spec.Path.Value, `"`))
		}
	}
	list := exec.Command("go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, imports...)...)
	list.Dir = root
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		pkg, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[pkg] = file
	}
	open := func(pkg string) (io.ReadCloser, error) { return os.Open(compiled[pkg]) }
	info := &types.Info{
		Types:      map[ast.Expr]types.TypeAndValue{},
		Uses:       map[*ast.Ident]types.Object{},
		Selections: map[*ast.SelectorExpr]*types.Selection{},
	}
	config := types.Config{Importer: importer.ForCompiler(files, "gc", open)}
	if _, err := config.Check(module+"/"+dir, files, syntax, info); err != nil {
		t.Fatal(err)
	}
	return info
}
