// SPDX-License-Identifier: Apache-2.0

package needs

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Commit needs a commit in the history of this repository, and returns a temporary directory with its files. commit is
// a full hash. Its word in BANYAN_REQUIRE is git.
//
// A shallow clone, or a copy without history, is not expected to have the commit. Commit then tries to fetch it from
// origin, and otherwise skips the test regardless of BANYAN_REQUIRE.
func Commit(t testing.TB, commit string) string {
	t.Helper()
	git := Program(t, "git", "git")
	if exec.Command(git, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		if hasHistory(git) {
			missing(t, "git", "the history of this clone lacks commit "+commit)
		}
		fetch := exec.Command(git, "fetch", "--quiet", "--no-tags", "origin", commit)
		fetch.Env = append(os.Environ(), "GIT_TERMINAL_PROMPT=0")
		if out, err := fetch.CombinedOutput(); err != nil {
			why := fmt.Sprintf("commit %s is missing and cannot be fetched, so use a clone with the full history: %s",
				commit, bytes.TrimSpace(out))
			fmt.Fprintf(os.Stderr, "SKIPPED %s: %s\n", t.Name(), why)
			t.Skip(why)
		}
	}
	output := func(args ...string) []byte {
		out, err := exec.Command(git, args...).Output()
		if err != nil {
			t.Fatalf("git %v: %v", args, err)
		}
		return out
	}
	root := strings.TrimSpace(string(output("rev-parse", "--show-toplevel")))
	archive := output("-C", root, "-c", "core.autocrlf=false", "archive", "--format=zip", "-0", commit)
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

// hasHistory reports whether the working directory is in a clone that is not shallow, and has more than one commit.
func hasHistory(git string) bool {
	shallow, err := exec.Command(git, "rev-parse", "--is-shallow-repository").Output()
	if err != nil || string(bytes.TrimSpace(shallow)) == "true" {
		return false
	}
	return exec.Command(git, "cat-file", "-e", "HEAD^").Run() == nil
}
