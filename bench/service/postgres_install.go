// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// postgres is an installation of PostgreSQL.
type postgres struct {
	binDir  string
	version string
	account *harness.User // nil to run as the current user
}

// findPostgres locates the server programs: in PATH, or else in the newest of Debian's versioned directories.
func findPostgres() (*postgres, error) {
	initdb, err := exec.LookPath("initdb")
	if err != nil {
		initdb = newestDebianInitdb()
	}
	if initdb == "" {
		return nil, errors.New("PostgreSQL not found: no initdb in PATH or /usr/lib/postgresql/*/bin; " +
			`install it ("apt-get install postgresql") or use -sides banyan`)
	}
	initdb, err = filepath.EvalSymlinks(initdb)
	if err != nil {
		return nil, err
	}
	pg := &postgres{binDir: filepath.Dir(initdb)}
	version, err := exec.Command(filepath.Join(pg.binDir, "postgres"), "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("check the PostgreSQL installation in %s: %w", pg.binDir, err)
	}
	pg.version = strings.TrimSpace(strings.Replace(string(version), "postgres (PostgreSQL)", "PostgreSQL", 1))
	if os.Geteuid() == 0 {
		pg.account, err = harness.LookupUser("postgres")
		if err != nil {
			return nil, fmt.Errorf("PostgreSQL cannot run as root: %w; create that user or run as another", err)
		}
	}
	return pg, nil
}

func newestDebianInitdb() (path string) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	var newest int
	for _, candidate := range found {
		var major int
		if _, err := fmt.Sscanf(candidate, "/usr/lib/postgresql/%d", &major); err == nil && major > newest {
			path, newest = candidate, major
		}
	}
	return path
}
