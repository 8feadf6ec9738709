// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestRehearseBackup(t *testing.T) {
	needs.Time(t)
	backup := filepath.Join(archive.Unpack(t, serviceArchive, "service.backup"), "service.backup")
	if err := os.Chtimes(backup, time.Time{}, time.Date(2026, 12, 26, 6, 3, 0, 0, time.UTC)); err != nil {
		t.Fatal(err)
	}
	reminded.Clear()
	defer reminded.Clear()
	servicetest.Rehearse(t, backup, 30*24*time.Hour, nil, []any{carts, counters, single, tree})
	n := 0
	for range reminded.Range {
		n++
	}
	if n != numCarts/remindEvery {
		t.Errorf("%d carts were reminded, want %d", n, numCarts/remindEvery)
	}
}
