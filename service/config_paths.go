// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/banyan-go/banyan/internal/setting"
)

// checkLookalikes refuses to start if stored data may be at a path that differs from a setting only in white space or
// quotes. A setting never has those, so the node would start an empty database, or miss its backups.
func (c *config) checkLookalikes() error {
	for _, f := range []struct {
		name, path string
		used       bool
	}{
		{"data", c.data, c.postgres == ""}, // an empty one is the working directory
		{"backup-dir", c.backupDir, c.backupDir != ""},
		{"restore", c.restore, c.restore != ""},
	} {
		if other := lookalike(f.path); f.used && other != "" {
			return fmt.Errorf("-%s is %q, but %q exists, whose name differs only in white space or quotes: "+
				"if it has the data, rename it to %[2]q, and otherwise move it elsewhere", f.name, f.path, other)
		}
	}
	return nil
}

// lookalike returns an existing path that, as the value of a setting, would be read as path.
func lookalike(path string) string {
	// What precedes a path becomes part of its first element, and makes it relative.
	starts := []string{""}
	entries, _ := os.ReadDir(".") // a service need not be allowed to list it
	for _, e := range entries {
		rest := strings.TrimLeftFunc(e.Name(), func(r rune) bool { return unicode.IsSpace(r) || r == '"' || r == '\'' })
		if start := strings.TrimSuffix(e.Name(), rest); start != "" {
			starts = append(starts, start)
		}
	}
	own, _ := os.Stat(path) // nil if it does not exist
	for _, start := range starts {
		for _, other := range candidates(start + path) {
			if other == path || setting.Clean(other) != path {
				continue
			}
			// Windows ignores a trailing blank, and a symbolic link may join the two names.
			if info, err := os.Stat(other); err == nil && !os.SameFile(info, own) {
				return other
			}
		}
	}
	return ""
}

// candidates returns path and those alongside it. It adds common endings, in case the directory is unreadable.
func candidates(path string) []string {
	list := []string{path, path + "\r", path + " ", path + " \r", path + "\n"}
	dir, _ := filepath.Split(path)
	entries, _ := os.ReadDir(filepath.Clean(dir))
	for _, e := range entries {
		list = append(list, dir+e.Name())
	}
	return list
}
