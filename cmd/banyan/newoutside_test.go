// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/cmd/banyan/internal/scaffold"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
	"github.com/banyan-go/banyan/internal/test/threenodes"
)

// trialVersion exists only in temporary repositories and module caches.
const trialVersion = "v0.99.0"

// TestNewOutside releases a copy of this checkout, and uses the release from a git URL and from a module proxy. Both
// are local directories: no server is asked for Banyan's modules.
func TestNewOutside(t *testing.T) {
	needs.Nightly(t)
	needs.Program(t, "postgres", sqlserver.Program("initdb"))
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	checkout := workdir{source, os.Environ()}.with("GOWORK=off", "GONOPROXY="+module, "GIT_ALLOW_PROTOCOL=file")
	origin := releaseCopy(t, checkout)
	dependencies := downloadDependencies(t, checkout)

	// With -trimpath, the build cache also serves modules in another module cache.
	flags := checkout.run(t, "go", "env", "GOFLAGS") + " -modcacherw -trimpath"
	user := checkout.in(t.TempDir()).with("GOFLAGS="+flags, "GOSUMDB=off", "BANYAN_SOURCE=")
	git := user.with("GOPROXY="+dependencies, "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://"+origin+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module)

	t.Run("git", func(t *testing.T) { useRelease(t, git) })
	t.Run("proxy", func(t *testing.T) {
		cache := t.TempDir() // its download directory has the layout of a proxy
		for tag := range strings.FieldsSeq(user.in(origin).run(t, "git", "tag")) {
			git.with("GOMODCACHE="+cache).run(t, "go", "mod", "download", filepath.Dir(module+"/"+tag)+"@"+trialVersion)
		}
		// With any GONOPROXY, even "none", "go install PACKAGE@VERSION" looks no further than a cached root module.
		public := user.with("GOENV=off", "GOPRIVATE=", "GONOPROXY=")
		useRelease(t, public.with("GOPROXY=file://"+cache+"/cache/download,"+dependencies))
	})
}

// releaseCopy runs the release script in a copy of the checkout, and returns the repository that it was pushed to.
func releaseCopy(t *testing.T, checkout workdir) (origin string) {
	repo := checkout.in(t.TempDir()).with("GIT_CONFIG_GLOBAL=" + os.DevNull)
	files := checkout.run(t, "git", "ls-files", "--cached", "--others", "--exclude-standard")
	for name := range strings.SplitSeq(files, "\n") {
		if _, err := os.Stat(filepath.Join(checkout.dir, name)); !errors.Is(err, fs.ErrNotExist) {
			repo.write(t, name, checkout.read(t, name))
		}
	}
	origin = t.TempDir()
	repo.run(t, "git", "init", "--bare", "-b", "main", origin)
	repo.run(t, "git", "init", "-b", "main")
	repo.run(t, "git", "config", "user.name", "test")
	repo.run(t, "git", "config", "user.email", "test@localhost")
	repo.run(t, "git", "remote", "add", "origin", origin)
	repo.run(t, "git", "commit", "--allow-empty", "-m", "start")
	repo.fails(t, "uncommitted changes", "bash", ".ci/release", trialVersion)
	repo.run(t, "git", "add", "-A")
	repo.run(t, "git", "commit", "-m", "add Banyan")
	repo.run(t, "git", "push", "origin", "main")
	for _, version := range []string{"0.1.0", "v0.1", "v0.01.0", "v0.0.0", "v2.0.0"} {
		repo.fails(t, "invalid version", "bash", ".ci/release", version)
	}

	_, push, _ := strings.Cut(repo.run(t, "bash", ".ci/release", trialVersion), "run:\n")
	repo.run(t, "bash", "-c", push)
	repo.run(t, "git", "diff", "--exit-code", "origin/main")
	repo.fails(t, "exists", "bash", ".ci/release", trialVersion)
	for file := range strings.FieldsSeq(repo.run(t, "git", "ls-files", "contrib/*/go.mod")) {
		text := repo.in(origin).run(t, "git", "show", filepath.Dir(file)+"/"+trialVersion+":"+file)
		if strings.Contains(text, "=>") || strings.Contains(text, module+" v0.0.0") {
			t.Errorf("the released %s needs a clone:\n%s", file, text)
		}
	}
	return origin
}

// downloadDependencies adds the third-party modules that useRelease needs to the real module cache, and returns the
// cache's URL for GOPROXY.
func downloadDependencies(t *testing.T, checkout workdir) string {
	checkout.run(t, "go", "mod", "download")
	checkout.run(t, "go", "-C", "contrib/s3", "mod", "download")
	for _, postgres := range []bool{false, true} {
		dir := t.TempDir()
		p := scaffold.Project{Name: "shop", Source: checkout.dir, Go: "1.27", Postgres: postgres, S3: true}
		if _, err := scaffold.Write(dir, p); err != nil {
			t.Fatal(err)
		}
		checkout.in(dir).run(t, "go", "-C", "shop", "mod", "tidy")
	}
	return "file://" + checkout.run(t, "go", "env", "GOMODCACHE") + "/cache/download"
}

// useRelease starts with an empty directory and module cache. It follows the README, and then adds PostgreSQL.
func useRelease(t *testing.T, user workdir) {
	bin := t.TempDir()
	user = user.in(t.TempDir()).with("GOMODCACHE="+t.TempDir(), "GOBIN="+bin)
	user.run(t, "go", "install", module+"/cmd/banyan@latest")
	if out := user.run(t, bin+"/banyan", "version"); !strings.HasPrefix(out, "banyan "+trialVersion+" ") {
		t.Errorf("banyan version: %s", out)
	}
	generate := func(name string, flags ...string) workdir {
		user.run(t, bin+"/banyan", append([]string{"new", name}, flags...)...)
		project := user.in(filepath.Join(user.dir, name))
		if text := project.read(t, "go.mod"); strings.Contains(text, "=>") || !strings.Contains(text, trialVersion) {
			t.Fatalf("go.mod does not use the release:\n%s", text)
		}
		user.run(t, "go", "-C", name, "mod", "tidy")
		return project
	}
	shop := generate("shop")
	t.Run("embedded", func(t *testing.T) { cartSurvivesKill(t, shop) })
	t.Run("postgres", func(t *testing.T) {
		server, err := sqlserver.ForTest(t).Postgres()
		harness.Check(t, err)
		shop.write(t, "main.go", strings.NewReplacer(
			"import (", `import ("`+module+`/contrib/postgres"`,
			"service.HTTP(routes)", "service.HTTP(routes), postgres.Backend()",
		).Replace(shop.read(t, "main.go")))
		shop.run(t, "go", "get", module+"/contrib/postgres")
		cartSurvivesKill(t, shop, "BANYAN_POSTGRES="+sqlserver.URL("postgres", server.Port))
		if tables, err := server.Query("SELECT relname FROM pg_stat_user_tables"); !strings.Contains(tables, "_rows") {
			t.Errorf("the service did not use PostgreSQL: tables %q, error %v", tables, err)
		}
	})
	generate("store", "--postgres").run(t, "go", "list", "-export", ".") // compiles without linking

	user.run(t, "go", "install", module+"/contrib/s3/cmd/banyan-s3@"+trialVersion)
	user.fails(t, "usage: banyan-s3", bin+"/banyan-s3")
}

// cartSurvivesKill builds a generated service, runs three nodes of it, and kills one between two writes.
func cartSurvivesKill(t *testing.T, project workdir, env ...string) {
	program := filepath.Join(t.TempDir(), "shop")
	project.run(t, "go", "build", "-o", program, ".")
	n := threenodes.Start(t, program, env...)
	var items []string
	if status := n.Do(0, "POST", "/cart/ann/tea", &items); status != http.StatusOK {
		t.Fatalf("first write: status %d", status)
	}
	n.Kill(0)
	for range 10 { // a read waits for the failover, but may time out first
		if n.Do(1, "GET", "/cart/ann", nil) == http.StatusOK {
			break
		}
	}
	if status := n.Do(1, "POST", "/cart/ann/milk", &items); status != http.StatusOK || len(items) != 2 {
		t.Errorf("after the kill: status %d, items %q", status, items)
	}
}

// workdir is a directory and an environment to run programs in.
type workdir struct {
	dir string
	env []string
}

func (w workdir) in(dir string) workdir      { return workdir{dir, w.env} }
func (w workdir) with(env ...string) workdir { return workdir{w.dir, slices.Concat(w.env, env)} }

func (w workdir) output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = w.dir, w.env
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (w workdir) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	t.Log(name, args)
	out, err := w.output(name, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func (w workdir) fails(t *testing.T, want, name string, args ...string) {
	t.Helper()
	if out, err := w.output(name, args...); err == nil || !strings.Contains(out, want) {
		t.Fatalf("%s %v: got %v, want a failure with %q\n%s", name, args, err, want, out)
	}
}

func (w workdir) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(w.dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (w workdir) write(t *testing.T, name, text string) {
	t.Helper()
	path := filepath.Join(w.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}
