// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
)

func setVersion(t *testing.T, d *DB, version int) {
	t.Helper()
	update(t, d, func(tx *Tx) error { return versionTable.Put(tx, versionKey, versionRow{Now: version}) })
	databaseOf(d).knownVersion.Store(int32(version))
}

// A backup names the version of its database, so that a build which cannot read that refuses it.
func TestBackupCarriesVersion(t *testing.T) {
	var file bytes.Buffer
	if err := openOn(t, vfs.NewMem()).Backup(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	if header := fmt.Sprintf("banyan db backup %d\n", newestVersion); !strings.HasPrefix(file.String(), header) {
		t.Errorf("the backup begins with %.19q, want %q", file.String(), header)
	}
	to := openOn(t, vfs.NewMem())
	setVersion(t, to, txn.VersionHolds)
	err := to.Restore(t.Context(), bytes.NewReader(file.Bytes()[:file.Len()-1]))
	if !errors.Is(err, ErrBackup) || databaseOf(to).version() != txn.VersionHolds {
		t.Errorf("truncated backup: error %v, database version %d", err, databaseOf(to).version())
	}
	if err := to.Restore(t.Context(), &file); err != nil || databaseOf(to).version() != newestVersion {
		t.Errorf("whole backup: error %v, database version %d", err, databaseOf(to).version())
	}
}

// A cluster whose database is below the base version raises it as it starts, although a member stays down.
func TestStartRaisesVersionWithoutAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		update(t, p.dbs["n1@sim"], func(tx *Tx) error {
			return errors.Join(versionTable.Delete(tx, versionKey), buildsTable.Delete(tx, databaseOf(p.dbs["n3@sim"]).member.number))
		})
		p.stop(p.names...)
		p.start("n1@sim", "n2@sim")
		update(t, p.dbs["n2@sim"], func(tx *Tx) error {
			row, err := versionTable.Get(tx, versionKey)
			if err == nil && row.Now != baseVersion {
				t.Errorf("the version is %d, want %d", row.Now, baseVersion)
			}
			return err
		})
	})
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
