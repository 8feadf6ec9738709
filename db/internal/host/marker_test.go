// SPDX-License-Identifier: Apache-2.0

package host_test

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/raftlog"
)

// TestBrokenOffInstallation: a crash breaks off the installation of a snapshot, the replica comes to the same place by
// its log, and its state is on the disk up to just there when it crashes again. What it has acknowledged since is
// still there. The note of the snapshot may be one that an older version has left in a log that has gone on.
func TestBrokenOffInstallation(t *testing.T) {
	for _, left := range []bool{false, true} {
		fs := vfs.NewCrashableMem()
		var core *host.Core
		var log *raftlog.Store
		alone := &three{t: t}
		open := func() {
			core, log = openCore(t, fs, "", 1, 100)
			alone.cores, alone.logs, alone.lanes = []*host.Core{core}, []*raftlog.Store{log}, [3][]*host.Apply{}
		}
		open()
		createAll(t, alone.cores, alone.logs, 1)
		entries := uint64(0)
		put := func(n int) {
			t.Helper()
			for range n {
				r := host.Result{Err: errors.New("hangs")}
				core.Propose(1, []byte("x"), func(x host.Result) { r = x })
				alone.ticks(1)
				entries++
				if r.Err != nil || r.Value != entries {
					t.Fatalf("entry %d: %v %v", entries, r.Value, r.Err)
				}
			}
		}
		note := func(at raftlog.Mark) {
			t.Helper()
			l, err := log.Load(1)
			if err == nil {
				err = log.Commit(raftlog.Batch{{Log: l, Installing: &at}}, true)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		alone.ticks(30)
		put(3)
		st, _ := core.Status(1)
		next := raftlog.Mark{Index: st.Applied.Index + 4, Term: st.Term + 1} // an election, and three entries
		if !left {
			note(next)
		}
		fs = fs.CrashClone(vfs.CrashCloneCfg{})
		open()
		alone.ticks(30)
		put(3)
		st, _ = core.Status(1)
		if st.Applied.Index != next.Index || st.Applied.Term != next.Term {
			t.Fatalf("it has come to %v, not to %v", st.Applied, next)
		}
		if left {
			note(next)
		}
		core.Flush(nil)
		alone.settle()
		put(3)
		fs = fs.CrashClone(vfs.CrashCloneCfg{})
		open()
		alone.ticks(30)
		put(1)
	}
}
