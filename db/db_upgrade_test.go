// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// openAtVersion returns a new database that has the given version.
func openAtVersion(t *testing.T, version int) *DB {
	t.Helper()
	d := openOn(t, vfs.NewMem())
	update(t, d, func(tx *Tx) error { return versionTable.Put(tx, versionKey, versionRow{Now: version}) })
	return d
}

// A backup of version 2 has a header that older builds refuse. Restoring it upgrades the database, but only if the
// backup is complete.
func TestBackupCarriesVersion(t *testing.T) {
	for version, header := range map[int]string{txn.VersionHolds: "banyan db backup 1\n", txn.VersionShards: "banyan db backup 2\n",
		txn.VersionSplits: "banyan db backup 3\n"} {
		from := openAtVersion(t, version)
		rows := table[string, int](t, from, "rows")
		update(t, from, func(tx *Tx) error { return rows.Put(tx, "k", 7) })
		var file bytes.Buffer
		if err := from.Backup(t.Context(), &file); err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(file.String(), header) {
			t.Errorf("a backup of version %d begins with %.19q, want %q", version, file.String(), header)
		}

		to := openAtVersion(t, txn.VersionHolds)
		err := to.Restore(t.Context(), bytes.NewReader(file.Bytes()[:file.Len()-1]))
		if !errors.Is(err, ErrBackup) || databaseOf(to).version() != txn.VersionHolds {
			t.Errorf("truncated backup of version %d: error %v, database version %d", version, err, databaseOf(to).version())
		}
		if err := to.Restore(t.Context(), &file); err != nil || databaseOf(to).version() != version {
			t.Fatalf("backup of version %d: error %v, database version %d", version, err, databaseOf(to).version())
		}
		if got, _, err := table[string, int](t, to, "rows").Dirty(t.Context(), "k"); err != nil || got != 7 {
			t.Errorf("restored row: got %d, %v, want 7", got, err)
		}
	}
}

// The tokens of a new database are higher than those of an earlier one, although its log is shorter. Seeding again, as
// each node does at each start, changes nothing.
func TestTokensOfNewDatabaseAreHigher(t *testing.T) {
	var last uint64
	for round, registrations := range []int{50, 2} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Duration(round) * time.Minute) //lint:sleep virtual time; each bubble begins at the same time
			p := newParty(t, 3, Options{})
			p.opts.Expect = sims(p.names)
			p.start(p.names...)
			if err := seedTokens(t.Context(), databaseOf(p.dbs["n1@sim"]), false); err != nil {
				t.Fatal(err)
			}
			names, pid := p.strict(p.names...)["n2@sim"], waiter(t, p.sim.Node("n2@sim"))
			for i := range registrations {
				token, err := names.Register(t.Context(), strings.Repeat("n", i+1), pid)
				if err != nil || token.Value() <= last {
					t.Fatalf("database %d: got token %d, %v, want one above %d", round, token.Value(), err, last)
				}
				last = token.Value()
			}
			offset := func() (add uint64) {
				update(t, p.dbs["n3@sim"], func(tx *Tx) error {
					row, err := tokensTable.Get(tx, tokensKey)
					add = row.Add
					return err
				})
				return add
			}
			before := offset()
			if err := seedTokens(t.Context(), databaseOf(p.dbs["n3@sim"]), false); err != nil || offset() != before {
				t.Errorf("seeding again changed the offset from %d to %d, error %v", before, offset(), err)
			}
		})
	}
}
