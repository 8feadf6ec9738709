// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// stalledDisk is a file system in memory whose syncs can hang.
type stalledDisk struct {
	vfs.FS
	stalled atomic.Bool
}

func (d *stalledDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(name, c)
	return stalledFile{f, d}, err
}

type stalledFile struct {
	vfs.File
	d *stalledDisk
}

func (f stalledFile) SyncData() error {
	for f.d.stalled.Load() {
		pause(context.Background(), tick)
	}
	return f.File.SyncData()
}

// TestStalledDisk: the disk of a node hangs without an error. Others lead its groups, those in memory too, and all
// nodes go on writing. The node says what is wrong, and takes part again when its disk answers.
func TestStalledDisk(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		disk := &stalledDisk{FS: vfs.NewMem()}
		p.fs["n1@sim"] = disk
		p.start(p.names...)
		onDisk := partitioned[string, int](t, p.dbs["n1@sim"], "disk", Partitioned())
		inRAM := partitioned[string, int](t, p.dbs["n1@sim"], "ram", Partitioned(), Stored(RAM))
		pause(t.Context(), 10*time.Second) // the groups in memory have three voters
		disk.stalled.Store(true)
		defer disk.stalled.Store(false)
		count := func(names ...string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for _, name := range names {
				for _, tab := range []*Table[string, int]{onDisk, inRAM} {
					for i := range 16 {
						if err := add(ctx, p.dbs[name], tab, fmt.Sprint(i)); err != nil {
							t.Fatalf("%s: %v", name, err)
						}
					}
				}
			}
		}
		count("n2@sim", "n3@sim", "n1@sim")
		list, err := At("n2@sim").Troubles(p.sim.Node("n3@sim").Context(t.Context()))
		if err != nil || len(list) != 1 || list[0].Node != "n1@sim" {
			t.Errorf("another node says of it: %v, %v", list, err)
		}
		disk.stalled.Store(false)
		pause(t.Context(), time.Second)
		p.sim.Isolate("n2@sim")
		count("n3@sim")
		for _, tab := range []*Table[string, int]{onDisk, inRAM} {
			if sum, err := total(t.Context(), p.dbs["n1@sim"], tab); sum != 4*16 || err != nil {
				t.Errorf("%d are counted, %v", sum, err)
			}
		}
	})
}
