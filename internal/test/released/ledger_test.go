// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
)

// TestLedger checks what a three-node service of f29c4384 stored: states, maps, an index, receipts, pending posts, jobs
// and reminders, a dead letter and split shards. The check is a separate program, so that its types have the names
// that they were stored with.
func TestLedger(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	const stores = "testdata/ledger/stores-f29c4384.tgz"
	ledger := harness.Build(t, ".", "-ldflags=-s", "testdata/ledger/main.go")
	t.Run("directory", func(t *testing.T) {
		harness.Run(t, harness.Cmd(ledger, "check", filepath.Join(archive.Unpack(t, stores, "service"), "service")))
	})
	t.Run("rehearsal", func(t *testing.T) {
		needs.Nightly(t)
		harness.Run(t, harness.Cmd("go", "test", "testdata/ledger/main.go", "testdata/ledger/rehearse_test.go"))
	})
	t.Run("backup", func(t *testing.T) {
		harness.Run(t, harness.Cmd(ledger, "check", t.TempDir(), filepath.Join(archive.Unpack(t, stores, "service.backup"), "service.backup")))
	})
}
