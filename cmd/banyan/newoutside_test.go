// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/cmd/banyan/internal/scaffold"
	"github.com/banyan-go/banyan/internal/test/threenodes"
)

var outside = flag.Bool("outside", false, "build a new project against this module as others fetch it: some minutes")

// module is this module's path. Nothing is fetched from there: git is told that it lies in a folder.
const module = "github.com/banyan-go/banyan"

// A project of "banyan new" builds outside of this repository, with the module fetched from git and as a zip; run as
// three nodes it loses nothing when one is killed.
func TestNewOutside(t *testing.T) {
	if !*outside {
		t.Skip("it needs -outside")
	}
	dir := t.TempDir()
	repo, project := filepath.Join(dir, "repo"), filepath.Join(dir, "shop")
	run := func(in string, env []string, name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir, cmd.Env = in, append(os.Environ(), env...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v: %v\n%s", name, args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	copyTree(t, source, strings.Split(run(source, nil, "git", "ls-files", "--cached", "--others", "--exclude-standard"), "\n"), repo)
	run(repo, nil, "git", "init", "-q")
	run(repo, nil, "git", "add", "-A")
	run(repo, nil, "git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-q", "-m", "a release")
	run(repo, nil, "git", "tag", "v0.0.1")

	have := run(source, nil, "go", "env", "GOMODCACHE") + "/cache/download"
	cache := filepath.Join(dir, "modules")
	common := []string{"GOMODCACHE=" + cache, "GOSUMDB=off", "GOFLAGS=" + os.Getenv("GOFLAGS") + " -mod=mod -modcacherw -trimpath", "GOWORK=off"}
	git := append(common, "GOPRIVATE="+module, "GOPROXY=file://"+have,
		"GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+repo+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module)
	zip := append(common, "GOPROXY=file://"+cache+"/cache/download,file://"+have)

	if _, err := scaffold.Write(dir, scaffold.Project{Name: "shop", Go: "1.26"}); err != nil {
		t.Fatal(err)
	}
	run(project, git, "go", "mod", "edit", "-require", module+"@v0.0.1") // this build of the command has no version
	run(project, git, "go", "mod", "tidy")
	run(project, git, "go", "build", "-o", "from-git", ".")
	// What was fetched is packed as a proxy would have it: now only that is used.
	if err := os.RemoveAll(filepath.Join(cache, module+"@v0.0.1")); err != nil {
		t.Fatal(err)
	}
	run(project, zip, "go", "build", "-o", "from-zip", ".")

	n := threenodes.Start(t, filepath.Join(project, "from-zip"))
	var items []string
	if status := n.Do(0, "POST", "/cart/ann/tea", &items); status != http.StatusOK {
		t.Fatal(status)
	}
	n.Kill(0)
	if status := n.Do(1, "POST", "/cart/ann/milk", &items); status != http.StatusOK || len(items) != 2 {
		t.Error(status, items)
	}
}

func copyTree(t *testing.T, from string, files []string, to string) {
	t.Helper()
	for _, f := range files {
		text, err := os.ReadFile(filepath.Join(from, f))
		if err != nil {
			if info, err := os.Lstat(filepath.Join(from, f)); err != nil || info.Mode().Type() == fs.ModeSymlink {
				continue // deleted, or a link
			}
			t.Fatal(err)
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(to, f)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(to, f), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
