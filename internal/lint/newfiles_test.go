// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"flag"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

var static = flag.Bool("staticcheck", false, "run staticcheck on new files, as .ci/run does")

// newFiles are the Go files that are not in staticcheck/oldfiles.txt. The files there are older than the rules that
// ask for new ones, and nobody goes over them for a rule's sake. An old file that got another name since the list's
// commit stays old: git tells; where there is no history only the list counts.
func newFiles(t *testing.T) map[string]file {
	t.Helper()
	b, err := os.ReadFile("staticcheck/oldfiles.txt")
	if err != nil {
		t.Fatal(err)
	}
	old := map[string]bool{}
	for _, line := range strings.Split(string(b), "\n") {
		old[line] = true
	}
	since := regexp.MustCompile(`commit ([0-9a-f]+)`).FindStringSubmatch(string(b))
	if since == nil || len(old) < 1000 {
		t.Fatalf("staticcheck/oldfiles.txt names %d files, and the commit %v", len(old), since)
	}
	git := exec.Command("git", "diff", "-M", "--diff-filter=R", "--name-status", since[1], "--", "*.go")
	git.Dir = root
	out, _ := git.Output() // without a repository nothing was renamed
	for _, line := range strings.Split(string(out), "\n") {
		if f := strings.Split(line, "\t"); len(f) == 3 && old[f[1]] {
			old[f[2]] = true
		}
	}
	list := map[string]file{}
	for _, f := range readTree(t) {
		if f.isGo() && !old[f.path] {
			list[f.path] = f
		}
	}
	return list
}

const (
	maxColumns = 120
	tabWidth   = 4
)

// columns is how wide a line is.
func columns(s string) int { return utf8.RuneCountInString(s) + (tabWidth-1)*strings.Count(s, "\t") }

func TestCommentsAreNarrow(t *testing.T) {
	for _, f := range newFiles(t) {
		fset := token.NewFileSet()
		parsed, err := parser.ParseFile(fset, f.path, f.text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Error(err)
			continue
		}
		lines := f.lines()
		for _, group := range parsed.Comments {
			for _, c := range group.List {
				first := fset.Position(c.Pos())
				for i, text := range strings.Split(c.Text, "\n") {
					if i == 0 && strings.TrimSpace(lines[first.Line-1][:first.Column-1]) == "" {
						text = lines[first.Line-1] // it has the line for itself: its indentation counts
					}
					if n := columns(text); n > maxColumns && !strings.HasPrefix(text, "//go:") {
						t.Errorf("%s:%d: a comment of %d columns.\n\tFix: at most %d; break the line, or say it shorter.", f.path, first.Line+i, n, maxColumns)
					}
				}
			}
		}
	}
}

// TestStaticcheck runs staticcheck, of a module of its own, on packages with new files, and shows what it says of
// those.
func TestStaticcheck(t *testing.T) {
	if !*static {
		t.Skip("no -staticcheck; .ci/run has it")
	}
	program := filepath.Join(t.TempDir(), "staticcheck")
	build := exec.Command("go", "build", "-o", program, "honnef.co/go/tools/cmd/staticcheck")
	build.Dir = "staticcheck"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	files := newFiles(t)
	folders := map[string][]string{} // of each module's folder, those of its packages
	for name := range files {
		mod := path.Dir(name)
		for mod != "." && !exists(filepath.Join(root, mod, "go.mod")) {
			mod = path.Dir(mod)
		}
		dir, _ := filepath.Rel(mod, path.Dir(name)) // both are relative
		dir = "./" + filepath.ToSlash(dir)
		if !slices.Contains(folders[mod], dir) {
			folders[mod] = append(folders[mod], dir)
		}
	}
	for mod, dirs := range folders {
		large := slices.Contains([]string{"contrib/browser", "contrib/etcd", "contrib/nats", "bench/fanout"}, mod)
		if large && os.Getenv("BANYAN_CONTRIB") != "all" {
			continue // their dependencies take minutes to compile; .ci/nightly includes them
		}
		cmd := exec.Command(program, append([]string{"-tags", "noetcd"}, dirs...)...)
		cmd.Dir = filepath.Join(root, mod)
		out, err := cmd.CombinedOutput()
		said := 0
		for _, line := range strings.Split(strings.TrimSpace(string(out)), "\n") {
			name, _, _ := strings.Cut(line, ":")
			if _, ok := files[path.Join(mod, filepath.ToSlash(name))]; ok || strings.HasSuffix(line, "(compile)") {
				t.Errorf("%s\n\tFix: https://staticcheck.dev/docs/checks explains it. Where it is wrong: //lint:ignore CHECK reason, in the line above.",
					path.Join(mod, line))
			}
			if strings.HasSuffix(line, ")") {
				said++
			}
		}
		if err != nil && said == 0 {
			t.Errorf("staticcheck in %s: %v\n%s", mod, err, out)
		}
	}
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
