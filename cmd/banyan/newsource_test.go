// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/cmd/banyan/internal/scaffold"
)

const module = "github.com/banyan-go/banyan"

// Only a binary that was installed by version writes that version. It does so even inside a clone, as here.
func TestNewChoosesVersion(t *testing.T) {
	t.Setenv("BANYAN_SOURCE", "")
	release := debug.Module{Version: "v0.1.0"}
	commit := debug.Module{Version: "v0.1.1-0.20260102030405-0123456789ab"}
	for name, c := range map[string]struct {
		build        *debug.BuildInfo
		source, want string
	}{
		"release":       {build: &debug.BuildInfo{Main: release}, want: release.Version},
		"commit":        {build: &debug.BuildInfo{Main: commit}, want: commit.Version},
		"--source":      {build: &debug.BuildInfo{Main: release}, source: "../.."},
		"clone":         {build: &debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}},
		"tagged clone":  {build: &debug.BuildInfo{Main: release, Settings: []debug.BuildSetting{{Key: "vcs"}}}},
		"replaced":      {build: &debug.BuildInfo{Main: debug.Module{Version: "v0.0.0", Replace: &debug.Module{}}}},
		"no build info": {},
	} {
		var p scaffold.Project
		err := chooseLibrary(&p, c.source, fetchedVersion(c.build))
		if err != nil || p.Version != c.want || (p.Source == "") == (p.Version == "") {
			t.Errorf("%s: got %+v, %v; want version %q", name, p, err, c.want)
		}
	}
	if err := chooseLibrary(&scaffold.Project{Postgres: true}, "", commit.Version); exitCode(err) != exitUsage {
		t.Errorf("--postgres at a commit without a tag: %v", err)
	}
}

func TestS3InstallHint(t *testing.T) {
	for _, c := range []struct{ fetched, want string }{
		{"v0.1.0", module + "/contrib/s3/cmd/banyan-s3@v0.1.0"},
		{"v0.1.1-0.20260102030405-0123456789ab", "in a checkout"},
		{"", "in a checkout"},
	} {
		if got := s3InstallHint(c.fetched); !strings.Contains(got, c.want) {
			t.Errorf("version %q: got %q, want %q", c.fetched, got, c.want)
		}
	}
}

// A binary built with -trimpath does not know its clone. It finds one nearby, or through BANYAN_SOURCE.
func TestNewFindsClone(t *testing.T) {
	dir := t.TempDir()
	clone := filepath.Join(dir, "banyan")
	if err := os.MkdirAll(filepath.Join(clone, "docs"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(clone, "go.mod"), []byte("module "+module+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, wd := range []string{dir, clone, filepath.Join(clone, "docs")} {
		t.Chdir(wd)
		if got, err := filepath.Abs(nearbySource()); err != nil || got != clone {
			t.Errorf("in %s: got %q, want %q: %v", wd, got, clone, err)
		}
	}

	t.Chdir(t.TempDir())
	t.Setenv("BANYAN_SOURCE", "")
	if ownSource() == "" && nearbySource() == "" { // the test was built with -trimpath
		if code, text := execute(t, "new", "shop"); code != exitUsage || !strings.Contains(text, "shop --source DIR") {
			t.Errorf("without a clone: %d, %s", code, text)
		}
	}
	t.Setenv("BANYAN_SOURCE", dir)
	if code, text := execute(t, "new", "shop"); code != exitUsage || !strings.Contains(text, "invalid BANYAN_SOURCE") {
		t.Errorf("with a directory that is not a clone: %d, %s", code, text)
	}
	t.Setenv("BANYAN_SOURCE", clone)
	if code, text := execute(t, "new", "shop"); code != 0 {
		t.Fatal(code, text)
	}
	if text, err := os.ReadFile("shop/go.mod"); err != nil || !strings.Contains(string(text), strconv.Quote(clone)) {
		t.Errorf("go.mod does not point to the clone: %v\n%s", err, text)
	}
}
