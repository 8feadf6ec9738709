// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

func TestCookieFile(t *testing.T) {
	home := t.TempDir()
	harness.SetHome(t, home)
	path := filepath.Join(home, ".erlang.cookie")
	made, err := Config{}.cookie()
	if err != nil || len(made) != 20 || strings.ToUpper(made) != made {
		t.Fatal(made, err)
	}
	info, err := os.Stat(path)
	if err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o400 {
		t.Fatal(info, err)
	}
	if again, err := (Config{}).cookie(); err != nil || again != made {
		t.Error(again, err)
	}
	if left, _ := os.ReadDir(home); len(left) != 1 {
		t.Error("files left behind:", left)
	}
	own := filepath.Join(home, "own")
	os.WriteFile(own, []byte("abc def\n"), 0o600)
	if c, err := (Config{CookieFile: own}).cookie(); err != nil || c != "abc def" {
		t.Error(c, err)
	}
	if _, err := (Config{CookieFile: filepath.Join(home, "none")}).cookie(); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	if runtime.GOOS == "windows" {
		return // it has no permission bits
	}
	os.Chmod(own, 0o640)
	if _, err := (Config{CookieFile: own}).cookie(); err == nil || !strings.Contains(err.Error(), "chmod 400") {
		t.Error(err)
	}
	os.Chmod(own, 0o440) // a secret that Kubernetes mounts for a group
	if c, err := (Config{CookieFile: own, CookieGroup: true}).cookie(); err != nil || c != "abc def" {
		t.Error(c, err)
	}
	os.Chmod(own, 0o444)
	if _, err := (Config{CookieFile: own, CookieGroup: true}).cookie(); err == nil {
		t.Error("everybody may read it")
	}
}
