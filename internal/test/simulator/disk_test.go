// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// A node's log store has two writers: one appends entries, and one creates and removes replicas. Virtual time must
// advance when one of them commits while the other rotates the log. Each commit must wait for the disk, also in a
// recycled log.
func TestCommitDuringLogRotation(t *testing.T) {
	const memTableSize = 64 << 10
	stopWatching := watchProgress()
	defer stopWatching()
	synctest.Test(t, func(t *testing.T) {
		store, err := pebble.Open("log", &pebble.Options{FS: newDisk(1, 1).mount(), MemTableSize: memTableSize})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		write := func() {
			for range 20 {
				start := time.Now()
				if err := store.Set([]byte("key"), make([]byte, memTableSize/4), pebble.Sync); err != nil {
					t.Error(err)
				}
				if took := time.Since(start); took < syncTime {
					t.Errorf("a commit took %v of virtual time, want at least %v", took, syncTime)
				}
			}
		}
		var writers sync.WaitGroup
		writers.Go(write)
		writers.Go(write)
		writers.Wait()
	})
}
