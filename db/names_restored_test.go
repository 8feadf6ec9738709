// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/etf"
)

// TestTokensRiseByRestore: a name that is held while backups are restored keeps its token; later ones are higher each
// time, and all nodes see the same.
func TestTokensRiseByRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		names := p.strict(p.names...)
		held := map[string]Token{}
		last := uint64(0)
		for i, name := range []string{"before", "after one", "after two"} {
			if i > 0 {
				var file bytes.Buffer
				from := openOn(t, vfs.NewMem())
				partitioned[string, int](t, from, name)
				if err := from.Backup(t.Context(), &file); err != nil {
					t.Fatal(err)
				}
				if err := p.dbs["n1@sim"].Restore(t.Context(), &file); err != nil {
					t.Fatal(err)
				}
			}
			token, err := names["n2@sim"].Register(t.Context(), name, waiter(t, p.sim.Node("n2@sim")))
			if err != nil {
				t.Fatal(err)
			}
			if i > 0 && token.Value() < uint64(time.Now().Add(-time.Minute).UnixMicro()) || token.Value() <= last {
				t.Errorf("%v, after %d", token, last)
			}
			held[name], last = token, token.Value()
		}
		for name, token := range held {
			for node, n := range names {
				d := p.dbs[node]
				check := func(tx *Tx) error { return n.Check(tx, name, token.Value()) }
				if err := d.Update(t.Context(), check); err != nil {
					t.Errorf("%s: %v", node, err)
				}
				if err := d.View(t.Context(), check); err != nil {
					t.Errorf("%s: %v", node, err)
				}
				if h, err := n.WhereIsStrict(t.Context(), name); err != nil || h.Token != token.Value() {
					t.Errorf("%s finds %v for %v: %v", node, h, token, err)
				}
				eventually(t, time.Second, "the node has heard of "+name, func() bool { h, _ := n.WhereIs(name); return h.Token == token.Value() })
				databaseOf(d).names.reload(databaseOf(d)) // as after a start
				if h, _ := n.WhereIs(name); h.Token != token.Value() {
					t.Errorf("%s reads %v for %v", node, h, token)
				}
			}
		}
	})
}

// TestTokensRowStored: what is stored is read by later builds.
func TestTokensRowStored(t *testing.T) {
	const stored = "8374000000027703616464610177066265666f72656c000000017400000002770776657273696f6e6102770361646461036a"
	want := tokensRow{Add: 1, Before: []tokenStep{{Version: 2, Add: 3}}}
	now, err := etf.Marshal(want)
	if err != nil || hex.EncodeToString(now) != stored {
		t.Errorf("it is stored as %x, %v", now, err)
	}
	b, err := hex.DecodeString(stored)
	if err != nil {
		t.Fatal(err)
	}
	var back tokensRow
	if err := etf.Unmarshal(b, &back); err != nil || !reflect.DeepEqual(back, want) {
		t.Errorf("%+v is read: %v", back, err)
	}
}
