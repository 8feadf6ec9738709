// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// library is the module that is measured.
const library = "github.com/banyan-go/banyan"

// source is where the two libraries are: the working tree as it is, and a commit, in files of its own.
type source struct {
	tree   string // the repository's folder
	head   string // what the tree is, in words
	commit string // short
	title  string // of the commit
}

// findSource finds the tree around the current folder, and the commit in it.
func findSource(ctx context.Context, commit string) (*source, error) {
	if _, err := exec.LookPath("git"); err != nil {
		return nil, errors.New("-against takes the old source out of git, which is not in the path: install git")
	}
	if _, err := exec.LookPath("go"); err != nil {
		return nil, errors.New("-against builds two programs, but go is not in the path: install Go, or add it to the path")
	}
	s := &source{}
	var err error
	s.tree, err = git(ctx, ".", "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, fmt.Errorf("-against needs Banyan's git repository around the current folder: start it there with "+
			"`go run -C bench . -against COMMIT` (%w)", err)
	}
	mod, err := os.ReadFile(filepath.Join(s.tree, "bench", "go.mod"))
	if err != nil || !strings.HasPrefix(string(mod), "module "+library+"/bench\n") {
		return nil, fmt.Errorf("%s is not Banyan's repository: start -against inside of it", s.tree)
	}
	id := ""
	if !strings.HasPrefix(commit, "-") {
		id, err = git(ctx, s.tree, "rev-parse", "--verify", "--quiet", commit+"^{commit}")
	}
	if err != nil || id == "" {
		return nil, fmt.Errorf("-against %q: this repository has no such commit; `git log --oneline` lists them, "+
			"and `git fetch --unshallow` brings those that a shallow clone lacks", commit)
	}
	s.commit, err = git(ctx, s.tree, "rev-parse", "--short", id)
	if err != nil {
		return nil, err
	}
	s.title, err = git(ctx, s.tree, "log", "-1", "--format=%s", id)
	if err != nil {
		return nil, err
	}
	s.head, err = git(ctx, s.tree, "log", "-1", "--format=%h %s")
	if err != nil {
		return nil, err
	}
	changed, err := git(ctx, s.tree, "status", "--porcelain")
	if err != nil {
		return nil, err
	}
	if changed != "" {
		s.head += fmt.Sprintf(", with uncommitted changes in %d files, measured as they are", strings.Count(changed, "\n")+1)
	}
	return s, nil
}

// extract writes the commit's files to a folder. The tree, its index and its list of worktrees are not touched.
func (s *source) extract(ctx context.Context, dir string) error {
	index := "GIT_INDEX_FILE=" + dir + ".index"
	defer os.Remove(dir + ".index")
	if _, err := gitWith(ctx, s.tree, index, "read-tree", s.commit); err != nil {
		return err
	}
	if _, err := gitWith(ctx, s.tree, index, "checkout-index", "--all", "--prefix="+dir+"/"); err != nil {
		return err
	}
	mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	if err != nil || !strings.HasPrefix(string(mod), "module "+library+"\n") {
		return fmt.Errorf("commit %s does not hold the module %s: choose a later one", s.commit, library)
	}
	return nil
}

// build compiles the working tree's benchmarks with the library in lib, so that both sides do the same work. If the
// commit's library is too old for them, it warns and compiles the commit's own benchmarks.
func (s *source) build(ctx context.Context, lib, program string) error {
	if lib != s.tree {
		current := filepath.Join(lib, "bench-current") // its go.mod finds the library in the parent directory
		if err := os.CopyFS(current, os.DirFS(filepath.Join(s.tree, "bench"))); err != nil {
			return err
		}
		err := goBuild(ctx, current, program, "-mod=mod")
		if err == nil || ctx.Err() != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "bench: %v\nbench: using the benchmarks of %s, whose work may differ\n", err, s.commit)
	}
	return goBuild(ctx, filepath.Join(lib, "bench"), program, "-mod=readonly")
}

func goBuild(ctx context.Context, dir, program, modFlag string) error {
	cmd := exec.CommandContext(ctx, "go", "build", modFlag, "-tags=noetcd", "-buildvcs=false", "-o", program, ".")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w: %s", err, tail(string(out)))
	}
	return nil
}

func git(ctx context.Context, dir string, args ...string) (string, error) {
	return gitWith(ctx, dir, "", args...)
}

// gitWith runs git with one more variable in its environment, and gives its output without the last line's end.
func gitWith(ctx context.Context, dir, env string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	if env != "" {
		cmd.Env = append(os.Environ(), env)
	}
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, tail(errs.String()))
	}
	return strings.TrimRight(string(out), "\n"), nil
}
