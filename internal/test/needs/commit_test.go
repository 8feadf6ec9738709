// SPDX-License-Identifier: Apache-2.0

package needs

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// stopper records how a test stops. Like testing.T, it then exits the goroutine.
type stopper struct {
	testing.TB
	result string
}

func (s *stopper) stop(result string) {
	s.result = result
	runtime.Goexit()
}

func (s *stopper) Skip(...any)           { s.stop("skipped") }
func (s *stopper) Fatal(...any)          { s.stop("failed") }
func (s *stopper) Fatalf(string, ...any) { s.stop("failed") }

func TestCommit(t *testing.T) {
	program := Program(t, "git", "git")
	t.Setenv("BANYAN_REQUIRE", "all")
	dir := t.TempDir()
	t.Setenv("GIT_CEILING_DIRECTORIES", filepath.Dir(dir))
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	git := func(args ...string) string {
		t.Helper()
		command := exec.Command(program, append([]string{"-c", "user.name=a", "-c", "user.email=a@test"}, args...)...)
		command.Dir = dir
		out, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	commit := func(repository, text string) string {
		t.Helper()
		git("init", repository)
		if err := os.WriteFile(filepath.Join(dir, repository, "file"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		git("-C", repository, "add", "file")
		git("-C", repository, "commit", "-m", text)
		return git("-C", repository, "rev-parse", "HEAD")
	}
	wanted := commit("full", "released")
	commit("full", "later")
	git("clone", "--no-local", "--depth=1", "full", "shallow")
	git("clone", "--no-local", "--depth=1", "full", "offline")
	git("-C", "offline", "remote", "remove", "origin")
	commit("squashed", "all")
	commit("rewritten", "first")
	commit("rewritten", "second")

	for clone, want := range map[string]string{
		"full":      "released",
		"shallow":   "released",
		"offline":   "skipped",
		"squashed":  "skipped",
		".":         "skipped", // not a repository
		"rewritten": "failed",
	} {
		t.Run(clone, func(t *testing.T) {
			t.Chdir(filepath.Join(dir, clone))
			s := &stopper{TB: t}
			done := make(chan struct{})
			go func() {
				defer close(done)
				text, err := os.ReadFile(filepath.Join(Commit(s, wanted), "file"))
				if err != nil {
					t.Error(err)
				}
				s.result = string(text)
			}()
			<-done
			if s.result != want {
				t.Errorf("got %q, want %q", s.result, want)
			}
		})
	}
}
