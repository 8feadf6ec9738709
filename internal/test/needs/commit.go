// SPDX-License-Identifier: Apache-2.0

package needs

import (
	"archive/zip"
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Commit needs a commit in the history of this repository, and returns a temporary directory with its files. Its word
// in BANYAN_REQUIRE is git.
func Commit(t testing.TB, commit string) string {
	t.Helper()
	git := Program(t, "git", "git")
	if out, err := exec.Command(git, "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		missing(t, "git", "commit "+commit+" is not available, fetch the full history: "+strings.TrimSpace(string(out)))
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
