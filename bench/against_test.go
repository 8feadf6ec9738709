// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestScaled(t *testing.T) {
	for _, c := range []struct {
		quick, full int
		factor      float64
		want        int
	}{
		{400_000, 2_000_000, 3.3, 1_320_000 / 1600 * 1600},
		{400_000, 2_000_000, 100, 2_000_000},
		{400_000, 2_000_000, 0.1, 400_000},
		{400, 2000, 4, 1600},
		{1, 1, 10, 1},
	} {
		if got := scaled(c.quick, c.full, c.factor); got != c.want {
			t.Errorf("%v: got %d", c, got)
		}
	}
}

// Every name set aside is a row's, and what is left runs in minutes.
func TestAside(t *testing.T) {
	left := 0
	for _, x := range suite() {
		if x.has(ours) && !aside.MatchString(x.name) {
			left++
		}
	}
	if left < 20 || left > 40 {
		t.Errorf("%d rows run without -only", left)
	}
}

// Old and new take turns, and neither is always first.
func TestTurns(t *testing.T) {
	if got := turns(true, tries); !slices.Equal(got, []int{0, 1, 1, 0, 0, 1}) {
		t.Errorf("old first: %v", got)
	}
	if got := turns(false, 1); !slices.Equal(got, []int{1, 0}) {
		t.Errorf("new first: %v", got)
	}
}

func TestBest(t *testing.T) {
	x := &test{figures: []figure{{key: "rate"}, {key: "p50", lower: true}}}
	got := best(x, best(x, nil, map[string]float64{"rate": 5, "p50": 3, "cpu": 2}), map[string]float64{"rate": 4, "p50": 2, "cpu": 3})
	if got["rate"] != 5 || got["p50"] != 2 || got["cpu"] != 2 {
		t.Errorf("%v", got)
	}
}

// Each mistake has an answer that says what to do, before anything is built.
func TestFindSourceRefuses(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("no git")
	}
	for _, commit := range []string{"no-such-commit", "", "-x", "HEAD:bench"} {
		if _, err := findSource(t.Context(), commit); err == nil || !strings.Contains(err.Error(), "no such commit") {
			t.Errorf("%q: %v", commit, err)
		}
	}
	t.Chdir(t.TempDir())
	if _, err := findSource(t.Context(), "HEAD"); err == nil || !strings.Contains(err.Error(), "go run -C bench . -against COMMIT") {
		t.Errorf("outside of the repository: %v", err)
	}
	t.Setenv("PATH", "")
	if _, err := findSource(t.Context(), "HEAD"); err == nil || !strings.Contains(err.Error(), "install git") {
		t.Errorf("without git: %v", err)
	}
}

// testRepository is a library of one function with a program that calls it, committed; then both change.
func testRepository(t *testing.T) (repo string) {
	for _, tool := range []string{"git", "go"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("no " + tool)
		}
	}
	repo = t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(repo, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) {
		if _, err := git(t.Context(), repo, append([]string{"-c", "user.name=x", "-c", "user.email=x@example.org"}, args...)...); err != nil {
			t.Fatal(err)
		}
	}
	run("init", "-q")
	write("go.mod", "module "+library+"\n\ngo 1.27\n")
	write("lib.go", "package banyan\n\nfunc Old() string { return \"old\" }\n")
	write("bench/go.mod", "module "+library+"/bench\n\ngo 1.27\n\nrequire "+library+" v0.0.0\n\nreplace "+library+" => ../\n")
	write("bench/go.sum", "")
	write("bench/main.go", "package main\n\nimport \""+library+"\"\n\nfunc main() { print(banyan.Old()) }\n")
	run("add", ".")
	run("commit", "-q", "-m", "first")
	write("lib.go", "package banyan\n\nfunc Old() string { return \"changed\" }\n")
	write("bench/more.go", "package main\n\nfunc init() { print(\"current \") }\n")
	write("staged.go", "package banyan\n")
	run("add", "staged.go")
	return repo
}

// Each side runs with its own library, and git's state stays as it was.
func TestBuildsWithOldLibrary(t *testing.T) {
	repo := testRepository(t)
	t.Chdir(filepath.Join(repo, "bench"))
	before, err := git(t.Context(), repo, "status", "--porcelain")
	if err != nil {
		t.Fatal(err)
	}
	s, err := findSource(t.Context(), "HEAD")
	if err != nil {
		t.Fatal(err)
	}
	if s.title != "first" || !strings.HasSuffix(s.head, "first, with uncommitted changes in 3 files, measured as they are") {
		t.Errorf("%+v", s)
	}
	check := func(lib, want string) {
		t.Helper()
		if lib != s.tree {
			if err := s.extract(t.Context(), lib); err != nil {
				t.Fatal(err)
			}
		}
		program := filepath.Join(t.TempDir(), "bench")
		if err := s.build(t.Context(), lib, program); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command(program).CombinedOutput(); string(out) != want {
			t.Errorf("got %q, %v; want %q", out, err, want)
		}
	}
	check(s.tree, "current changed")
	check(t.TempDir(), "current old")
	tooNew := "package main\n\nimport \"" + library + "\"\n\nvar _ = banyan.New\n"
	if err := os.WriteFile("more.go", []byte(tooNew), 0o644); err != nil {
		t.Fatal(err)
	}
	check(t.TempDir(), "old") // the commit's own program
	if after, _ := git(t.Context(), repo, "status", "--porcelain"); after != before {
		t.Errorf("the tree was %q, is %q", before, after)
	}
}

func TestBenchmarkLines(t *testing.T) {
	row := &test{name: "ping", n: 100, figures: []figure{{key: "rate", unit: "M calls/s"}, {key: "max"}, {key: "absent"}}}
	got := benchmarkLines(row, map[string]float64{"rate": 1.5, "max": 9, perOpCPU: 700, perOpAllocs: 2})
	want := "BenchmarkRow/ping 100 700 cpu-ns/op 2 allocs/op\nBenchmarkRow/ping/rate 100 1.5 M-calls/s\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
