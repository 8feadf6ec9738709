// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/dbhook"
)

func TestLineageRowFormat(t *testing.T) {
	var row lineageRow
	err := etf.Unmarshal(must(os.ReadFile("testdata/backup-lineage.etf")), &row)
	if want := (lineageRow{Parent: "0123abcd", Claimed: 1801375200000}); err != nil || row != want {
		t.Errorf("decoded %+v, %v", row, err)
	}
}

func backupIdentity(t *testing.T, d *DB) dbhook.BackupIdentity {
	id, err := internals{}.UpdateBackupIdentity(t.Context(), d, func(*dbhook.BackupIdentity) {})
	noError(t, err)
	return id
}

func nameDatabase(t *testing.T, d *DB, name string) {
	_, err := internals{}.UpdateBackupIdentity(t.Context(), d, func(id *dbhook.BackupIdentity) {
		*id = dbhook.BackupIdentity{Database: name, Parent: "grandparent", Claimed: time.UnixMilli(5)}
	})
	noError(t, err)
}

func backupReader(t *testing.T, d *DB) *bytes.Reader {
	var file bytes.Buffer
	noError(t, d.Backup(t.Context(), &file))
	return bytes.NewReader(file.Bytes())
}

func TestRestoreMakesNewDatabase(t *testing.T) {
	for name, parent := range map[string]string{"0123abcd": "0123abcd", "": dbhook.UnknownDatabase} {
		from, to := openOn(t, vfs.NewMem()), openOn(t, vfs.NewMem())
		partitioned[string, int](t, from, "accounts")
		if name != "" {
			nameDatabase(t, from, name)
		}
		noError(t, to.Restore(t.Context(), backupReader(t, from)))
		if id := backupIdentity(t, to); id.Database != "" || id.Parent != parent || id.Claimed.UnixMilli() != 0 {
			t.Errorf("the copy of %q is %+v", name, id)
		}
	}
}

func TestRestoreOfMoreTablesKeepsIdentity(t *testing.T) {
	from, to := openOn(t, vfs.NewMem()), openOn(t, vfs.NewMem())
	partitioned[string, int](t, from, "accounts")
	nameDatabase(t, to, "0123abcd")
	before := backupIdentity(t, to)
	noError(t, to.Restore(t.Context(), backupReader(t, from)))
	if after := backupIdentity(t, to); after != before {
		t.Errorf("%+v has become %+v", before, after)
	}
}

// This is the path of "banyan db restore".
func TestRemoteRestoreMakesNewDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := openOn(t, vfs.NewMem())
		nameDatabase(t, from, "0123abcd")
		p := newParty(t, 3, Options{Expect: sims([]string{"n1@sim", "n2@sim", "n3@sim"})})
		p.start(p.names...)
		p.until(20*time.Second, "three voters", p.settled("3+0", "3+0"))
		ctx, cancel := context.WithTimeout(p.sim.Node("n3@sim").Context(t.Context()), time.Minute)
		defer cancel()
		noError(t, At("n1@sim").Restore(ctx, backupReader(t, from)))
		if id := backupIdentity(t, p.dbs["n2@sim"]); id.Database != "" || id.Parent != "0123abcd" {
			t.Errorf("the copy is %+v", id)
		}
	})
}
