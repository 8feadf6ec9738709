// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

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
