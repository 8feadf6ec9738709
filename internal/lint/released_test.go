// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
)

const mendReleased = "\n\tFix: released programs depend on it. Keep it, implement it with its replacement, and add" +
	"\n\t\"Deprecated: use ...\" to its comment. api/released/README.md lists the compatible changes."

// releases maps each released commit to the number of listings in its directory under api/released. The count
// detects a deleted listing.
var releases = map[string]int{
	"5d72ca1":  22,
	"6fe7244":  36,
	"f29c4384": 39,
	"00f144bd": 42,
	"cf9841e8": 43,
	"47d429b8": 44,
}

var freeze = flag.String("freeze", "", "write the current API to api/released/`commit`, which must not exist")

// TestReleasedAPI checks that the current API is a superset of the API of every release.
func TestReleasedAPI(t *testing.T) {
	dir := filepath.Join(root, "api", "released")
	if *freeze != "" {
		freezeAPI(t, filepath.Join(dir, *freeze))
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if _, ok := releases[e.Name()]; e.IsDir() && !ok {
			t.Errorf("api/released/%s is not checked: add it to releases in internal/lint/released_test.go", e.Name())
		}
	}
	for _, commit := range slices.Sorted(maps.Keys(releases)) {
		t.Run(commit, func(t *testing.T) {
			files, err := filepath.Glob(filepath.Join(dir, commit, "*.txt"))
			if err != nil || len(files) != releases[commit] {
				t.Fatalf("api/released/%s has %d listings, want %d (%v)", commit, len(files), releases[commit], err)
			}
			for _, name := range files {
				checkListing(t, name)
			}
		})
	}
}

// checkListing reports every incompatible change to the package that a frozen listing describes.
func checkListing(t *testing.T, name string) {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := strings.Cut(string(b), "\n")
	_, path, _ := strings.Cut(first, " // ")
	p, err := sourcePackage(path)
	if err != nil {
		t.Errorf("load package %s: %v%s", path, err, mendReleased)
		return
	}
	broken, err := breaks(string(b), listing(parse(t, p)))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	for _, what := range broken {
		t.Errorf("%s: %s%s", path, what, mendReleased)
	}
}

// sourcePackage returns the files that a package of this repository has on Linux. Unlike go list, it also finds the
// contrib modules, and does not need their dependencies.
func sourcePackage(importPath string) (pkg, error) {
	linux := build.Default
	linux.GOOS, linux.GOARCH, linux.CgoEnabled = "linux", "amd64", false
	p, err := linux.ImportDir(filepath.Join(root, filepath.FromSlash(rel(importPath))), 0)
	return pkg{ImportPath: importPath, Dir: p.Dir, Name: p.Name, GoFiles: p.GoFiles}, err
}

// freezeAPI creates dir and writes a listing for each public package and each contrib module to it.
func freezeAPI(t *testing.T, dir string) {
	t.Helper()
	pkgs := public(t)
	mods, _ := filepath.Glob(filepath.Join(root, "contrib", "*", "go.mod")) // the pattern is valid
	for _, mod := range mods {
		p, err := sourcePackage(module + "/contrib/" + filepath.Base(filepath.Dir(mod)))
		if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
	// Some packages have only tests, like contrib/browser and place/test.
	pkgs = slices.DeleteFunc(pkgs, func(p pkg) bool { return slices.Equal(p.GoFiles, []string{"doc.go"}) })
	if err := os.Mkdir(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	for _, p := range pkgs {
		name := cmp.Or(strings.ReplaceAll(p.rel(), "/", "_"), "banyan") + ".txt"
		if err := os.WriteFile(filepath.Join(dir, name), []byte(listing(parse(t, p))), 0o666); err != nil {
			t.Fatal(err)
		}
	}
}

// TestReleasedProgramsCompile compiles the programs of every release, with their tests. .ci/run also runs them.
func TestReleasedProgramsCompile(t *testing.T) {
	needs.Time(t)
	// Vet compiles the tests too. Some programs use unkeyed literals on purpose, to notice a new field.
	cmd := exec.Command("go", "vet", "-composites=false", "./internal/test/released/testdata/programs/...")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil || bytes.Contains(out, []byte("matched no packages")) {
		t.Errorf("programs that were written when this was released do not compile: %v\n%s%s", err, out, mendReleased)
	}
}

// declared is one declaration of a listing.
type declared struct {
	text    string          // all of it but the members, without the names of parameters
	members map[string]bool // a struct's fields, or an interface's methods
	open    bool            // an interface that others can implement
}

// breaks names what a listing had, and another one has not.
func breaks(old, now string) (list []string, err error) {
	a, err := declarations(old)
	if err != nil {
		return nil, err
	}
	b, err := declarations(now)
	if err != nil {
		return nil, err
	}
	for name, was := range a {
		is, ok := b[name]
		if !ok {
			list = append(list, name+" is gone")
			continue
		}
		if is.text != was.text {
			list = append(list, fmt.Sprintf("%s was\n\t\t%s\n\tand is\n\t\t%s", name, was.text, is.text))
		}
		for m := range was.members {
			if !is.members[m] {
				list = append(list, fmt.Sprintf("%s has no longer: %s", name, m))
			}
		}
		for m := range is.members {
			if was.open && !was.members[m] {
				list = append(list, fmt.Sprintf("%s has got a method: %s. Types of users that implement it do no longer; ask for the method with a type assertion", name, m))
			}
		}
		if was.open && !is.open {
			list = append(list, name+" can no longer be implemented: it has got a method that is not exported")
		}
	}
	slices.Sort(list)
	return list, nil
}

// declarations reads a listing.
func declarations(text string) (map[string]declared, error) {
	list := map[string]declared{}
	var code strings.Builder
	code.WriteString("package p\n")
	for _, line := range strings.Split(text, "\n") {
		switch word, rest, _ := strings.Cut(line, " "); word {
		case "package":
		case "const", "var": // without their values they are no Go
			name, _, _ := strings.Cut(rest, " ")
			list[word+" "+name] = declared{text: line}
		default:
			code.WriteString(line + "\n")
		}
	}
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, "", code.String(), parser.ParseComments)
	if err != nil {
		return nil, err
	}
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			name := "func " + d.Name.Name
			if d.Recv != nil {
				d.Recv.List[0].Type = withoutTypeParams(d.Recv.List[0].Type)
				name = "func (" + source(fset, d.Recv.List[0].Type) + ") " + d.Name.Name
				d.Recv.List[0].Names = nil
			}
			unnamed(d.Type)
			list[name] = declared{text: source(fset, d)}
		case *ast.GenDecl:
			spec := d.Specs[0].(*ast.TypeSpec)
			list["type "+spec.Name.Name] = declaredType(fset, f, spec)
		}
	}
	return list, nil
}

// withoutTypeParams removes the type parameters from a receiver. go/doc omits them for promoted methods, so a method
// that moves between a generic type and a type that it embeds would otherwise count as removed.
func withoutTypeParams(recv ast.Expr) ast.Expr {
	switch r := recv.(type) {
	case *ast.StarExpr:
		return &ast.StarExpr{X: withoutTypeParams(r.X)}
	case *ast.IndexExpr:
		return r.X
	case *ast.IndexListExpr:
		return r.X
	}
	return recv
}

func declaredType(fset *token.FileSet, f *ast.File, spec *ast.TypeSpec) (d declared) {
	var fields *ast.FieldList
	switch ty := spec.Type.(type) {
	case *ast.StructType:
		fields = ty.Fields
	case *ast.InterfaceType:
		fields = ty.Methods
		d.open = !slices.ContainsFunc(f.Comments, func(c *ast.CommentGroup) bool {
			return ty.Pos() < c.Pos() && c.End() < ty.End() && strings.Contains(c.Text(), "unexported methods")
		})
	default:
		return declared{text: source(fset, spec)}
	}
	d.members = map[string]bool{}
	for _, m := range fields.List {
		tag := ""
		if m.Tag != nil {
			tag = " " + m.Tag.Value
		}
		if ty, ok := m.Type.(*ast.FuncType); ok {
			unnamed(ty)
		}
		for _, name := range m.Names {
			d.members[name.Name+" "+source(fset, m.Type)+tag] = true
		}
		if len(m.Names) == 0 {
			d.members[source(fset, m.Type)+tag] = true
		}
	}
	fields.List = nil
	d.text = source(fset, &ast.TypeSpec{Name: spec.Name, TypeParams: spec.TypeParams, Assign: spec.Assign, Type: spec.Type})
	d.text, _, _ = strings.Cut(d.text, "{")
	d.text = strings.TrimSpace(d.text)
	return d
}

// unnamed takes the names off a function's parameters and results: no caller sees them.
func unnamed(f *ast.FuncType) {
	for _, list := range []*ast.FieldList{f.Params, f.Results} {
		if list == nil {
			continue
		}
		var types []*ast.Field
		for _, p := range list.List {
			for range max(1, len(p.Names)) {
				types = append(types, &ast.Field{Type: p.Type})
			}
		}
		list.List = types
	}
}

func TestBreaks(t *testing.T) {
	const old = `package p // example.org/p

const A // number 1 of its group
const B = 7
var Err
type F func(a int) error
type Many interface {
	// contains filtered or unexported methods
}
type One interface{ Do(ctx context.Context, a, b int) }
type S struct {
	A, B int
	C []string ` + "`json:\"c\"`" + `
	// contains filtered or unexported fields
}

func (g G) Name() string
func (s *S) Get(key string) (v string, err error)
func New[K comparable](k K, opts ...Many) *S
`
	for _, c := range []struct{ from, to, want string }{
		{"", "", ""},
		{"const B = 7", "const B = 8", "const B was"},
		{"number 1 of", "number 2 of", "const A was"},
		{"var Err\n", "var Err error\n", "var Err was"},
		{"var Err\n", "var Err\nvar Err2\n", ""},
		{"func(a int)", "func(a int, b int)", "type F was"},
		{"{ Do(ctx context.Context, a, b int) }", "{\n\tDo(c context.Context, from int, to int)\n}", ""},
		{"{ Do(ctx context.Context, a, b int) }", "{ Do(ctx context.Context, a, b int); Undo() }", "type One has got a method: Undo func()"},
		{"{ Do(ctx context.Context, a, b int) }", "{ Do(ctx context.Context, a int) }", "type One has no longer: Do func(context.Context, int, int)"},
		{"{ Do(ctx context.Context, a, b int) }", "{\n\tDo(ctx context.Context, a, b int)\n\t// contains filtered or unexported methods\n}", "type One can no longer"},
		{"type Many interface {\n", "type Many interface {\n\tMore()\n", ""},
		{"\tA, B int\n", "\tA int\n\tMore bool\n\tB int\n", ""},
		{"\tA, B int\n", "\tA int\n", "type S has no longer: B int"},
		{"`json:\"c\"`", "`json:\"d\"`", "type S has no longer: C []string"},
		{"type S struct {", "type S[T any] struct {", "type S was"},
		{"(s *S) Get(key string) (v string, err error)", "(x *S) Get(k string) (string, error)", ""},
		{"(s *S) Get(key string)", "(s S) Get(key string)", "func (*S) Get is gone"},
		{"(s *S) Get(key string)", "(s *S) Get(key string, opts ...Many)", "func (*S) Get was"},
		{"(g G) Name", "(g G[T]) Name", ""},
		{"(g G) Name", "(g *G[T]) Name", "func (G) Name is gone"},
		{"[K comparable]", "[K any]", "func New was"},
		{"func New[K comparable](k K, opts ...Many) *S\n", "", "func New is gone"},
	} {
		now := strings.Replace(old, c.from, c.to, 1)
		list, err := breaks(old, now)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(list, "; "); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%q instead of %q: %q, want %q", c.to, c.from, got, c.want)
		}
	}
}
