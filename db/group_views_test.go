// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestViewOfARestartedNode: a reader stands still while the node that keeps its view, or its backup, is restarted.
// It does not go on in what the new process keeps for somebody else.
func TestViewOfARestartedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 2, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		d := p.dbs["n2@sim"]
		tab := table[int, []byte](t, d, "rows")
		update(t, d, func(tx *Tx) error { return tab.Put(tx, 1, make([]byte, 3*ops.BackupPieceBytes)) })
		ctx := databaseOf(d).member.node.Context(t.Context())
		afterRestart := func() (view, io.Reader) {
			if err := p.dbs["n1@sim"].Close(); err != nil {
				t.Fatal(err)
			}
			p.start("n1@sim")
			pause(ctx, 2*time.Second)
			v, err := databaseOf(d).shards[txn.GroupOf(tab.at(1))].view(ctx, false)
			backup, w := io.Pipe()
			t.Cleanup(func() { backup.Close() })
			go func() { w.CloseWithError(At("n1@sim").Backup(ctx, w)) }()
			_, err2 := backup.Read(make([]byte, 1)) // the second piece is not requested yet
			if err != nil || err2 != nil {
				t.Fatal(err, err2)
			}
			return v, backup
		}
		v, backup := afterRestart()
		afterRestart()
		if _, err := v.get(ctx, tab.at(1)); !errors.Is(err, errViewOver) {
			t.Errorf("a read in the view of before ends with %v", err)
		}
		if _, err := io.Copy(io.Discard, backup); err == nil {
			t.Error("the backup of before goes on")
		}
	})
}

// TestLargeRowsElsewhere: a table is read from another node though a few of its rows fill a message.
func TestLargeRowsElsewhere(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 2, Options{}, banyantest.DistConfig(func(c *dist.Config) { c.MaxMessage = 3 << 20 }))
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		d, value := p.dbs["n2@sim"], strings.Repeat("x", 300<<10)
		const many = 12
		for name, options := range map[string][]TableOption{"one slot": nil, "many slots": {Partitioned()}} {
			tab := partitioned[int, string](t, d, name, options...)
			group := txn.GroupOf(tab.at(0))
			for key, n := 0, 0; n < many; key++ {
				if txn.GroupOf(tab.at(key)) == group {
					update(t, d, func(tx *Tx) error { return tab.Put(tx, key, value) })
					n++
				}
			}
			databaseOf(d).shards[group].(*spread).behind.Store(int64(databaseOf(d).clock() + time.Hour)) // it is read at its leader
			want(t, len(rows(t, d, tab, Range[int]{}, false)), many)
			n := 0
			err := At("n1@sim").Rows(databaseOf(d).member.node.Context(t.Context()), name, "", "", func(RowText) bool { n++; return true })
			if n != many || err != nil {
				t.Errorf("%s: a scan has %d rows, %v", name, n, err)
			}
		}
	})
}
