// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/released/archive"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The backup has a dead letter, which must not fail the rehearsal.
func TestRehearse(t *testing.T) {
	backup := filepath.Join(archive.Unpack(t, "stores-f29c4384.tgz", "service.backup"), "service.backup")
	if err := os.Chtimes(backup, time.Time{}, time.Date(2026, 12, 27, 9, 29, 47, 0, time.UTC)); err != nil {
		t.Fatal(err)
	}
	servicetest.Rehearse(t, backup, 30*24*time.Hour, nil, []any{accounts, bank, mails})
	if _, ok := mailed.Load(1); !ok {
		t.Error("the stored jobs did not run")
	}
}
