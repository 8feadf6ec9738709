// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

// A clone of the server's database, and a restore of a backup, each get a name of their own.
func TestCopiesAreNewDatabases(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	schedule := []string{"-backup-dir", dir, "-backup-every", "1s", "-backup-keep", "1000", "-log-level", "error"}
	await := func(index int) (d *backupset.Database) {
		t.Helper()
		conformance.Eventually(t, func() error {
			objects, err := backupset.Dir(dir).List(t.Context(), "")
			databases := backupset.NewCatalog(objects, "bank", "").Databases
			if len(databases) <= index {
				return fmt.Errorf("got %v and %v, want another database", databases, err)
			}
			d = databases[index]
			return nil
		})
		return d
	}
	s := pgtest.New(t)
	conformance.Start(t, at(s.URL), 1, schedule...)
	original := await(0)

	clone := pgtest.New(t).Postgres
	check(t, s.DumpTo(sqlserver.URL("postgres", clone.Port)))
	query(t, clone, "UPDATE banyan_bank_leases SET expires = now()")
	conformance.Start(t, at(sqlserver.URL("postgres", clone.Port)), 1, schedule...)
	if d := await(1); d.Parent != original.Name {
		t.Errorf("%v is a clone of %v", d, original)
	}

	file := filepath.Join(dir, original.Points[0].Name())
	conformance.Start(t, at(s.URL+"&banyan_prefix=restored"), 1, append(schedule, "-restore", file)...)
	if d := await(2); d.Parent != original.Name {
		t.Errorf("%v was restored from %v", d, original)
	}
}
