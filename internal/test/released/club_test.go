// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
)

// TestClub checks what a three-node service of 00f144bd stored: logs, the position of a consumer, unique values, named
// and limited jobs, and waiting workflows with children. As in TestLedger, the check is a separate program.
func TestClub(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	unpack := func(t *testing.T, name string) string {
		return filepath.Join(archive.Unpack(t, "testdata/club/stores-00f144bd.tgz", name), name)
	}
	club := harness.Build(t, ".", "-ldflags=-s", "testdata/club/main.go")
	t.Run("directory", func(t *testing.T) {
		harness.Run(t, harness.Cmd(club, "check", unpack(t, "service")))
	})
	t.Run("rehearsal", func(t *testing.T) {
		needs.Nightly(t)
		harness.Run(t, harness.Cmd("go", "test", "testdata/club/main.go", "testdata/club/rehearse_test.go"))
	})
	t.Run("backup with increments", func(t *testing.T) {
		harness.Run(t, harness.Cmd(club, "check", t.TempDir(), unpack(t, "service.backups")))
	})
}
