// SPDX-License-Identifier: Apache-2.0

package inject

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Bug replaces a text in a file, whose path is relative to the module. The text must occur exactly once, so that an
// edit of the file cannot move the bug unnoticed.
type Bug struct{ File, Correct, Broken string }

// apply changes a file in files, which it reads first if it is not there, and returns its path.
func (b Bug) apply(t *testing.T, files map[string]string) string {
	t.Helper()
	root, err := harness.ModuleRoot()
	check(t, err)
	path := filepath.Join(root, b.File)
	if files[path] == "" {
		source, err := os.ReadFile(path)
		check(t, err)
		files[path] = string(source)
	}
	if n := strings.Count(files[path], b.Correct); n != 1 {
		t.Fatalf("%s contains %q %d times, want once: choose a text that identifies the place", b.File, b.Correct, n)
	}
	files[path] = strings.Replace(files[path], b.Correct, b.Broken, 1)
	return path
}

// overlay returns a file for the flag -overlay of the go command.
func overlay(t *testing.T, files map[string]string) string {
	t.Helper()
	replacements := map[string]string{}
	for path, content := range files {
		replacements[path] = filepath.Join(t.TempDir(), filepath.Base(path))
		check(t, os.WriteFile(replacements[path], []byte(content), 0o600))
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": replacements})
	check(t, err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	check(t, os.WriteFile(path, text, 0o600))
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
