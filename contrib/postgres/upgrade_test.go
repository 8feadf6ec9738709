// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/service"
)

// TestDatabaseUpgrade raises the database's version from 3. Package placeupgrade does so with a real older build.
func TestDatabaseUpgrade(t *testing.T) {
	t.Parallel()
	const builds, version, tokens = 44, 45, 46 // the ids of system tables
	s := pgtest.New(t)
	setVersion := func(n int) {
		row, err := etf.Marshal(map[etf.Atom]int{"now": n})
		check(t, err)
		query(t, s.Postgres, fmt.Sprintf("UPDATE banyan_bank_rows SET value = decode('%x', 'hex') WHERE table_id = %d", row, version))
	}
	wantTokens := func(first string) {
		t.Helper()
		if got := query(t, s.Postgres, fmt.Sprintf("SELECT get_byte(value, 0) FROM banyan_bank_rows WHERE table_id = %d", tokens)); got != first {
			t.Errorf("the row of the tokens begins with %s, want %s", got, first)
		}
	}
	c := conformance.Start(t, at(s.URL), 3)
	c.StopAll()
	setVersion(3)
	c.StartAll()
	wantTokens("131")

	// Only the new form tells an empty slice from nil.
	lists, err := db.NewTable[int, []int](c.On(1), c.Nodes[1].DB, "lists")
	check(t, err)
	keepsEmpty := func() error {
		return c.Nodes[1].DB.Update(c.On(1), func(tx *db.Tx) error {
			err := lists.Put(tx, 1, []int{})
			if got, _ := lists.Get(tx, 1); err == nil && got == nil {
				return errors.New("the row is a term")
			}
			return err
		})
	}
	if keepsEmpty() == nil {
		t.Error("a node writes the new form before the upgrade")
	}

	// A node of 116a1a9d has no row among the builds.
	old := c.Nodes[2].Node.Name()
	query(t, s.Postgres, fmt.Sprintf("DELETE FROM banyan_bank_rows WHERE table_id = %d AND key IN "+
		"(SELECT int8send(id) FROM banyan_bank_leases WHERE node = '%s')", builds, old))
	if err := c.Nodes[0].DB.Upgrade(c.On(0)); !errors.Is(err, db.ErrOldBuild) || !strings.Contains(err.Error(), string(old)) {
		t.Fatalf("got %v, want ErrOldBuild for %s", err, old)
	}
	c.Stop(2)
	check(t, c.Nodes[0].DB.Upgrade(c.On(0)))
	wantTokens("217")
	conformance.Eventually(t, keepsEmpty)
	c.StopAll()

	setVersion(99)
	node, err := service.Open(t.Context(), "bank", append(conformance.NodeArgs(t), "-postgres", s.URL), Backend())
	if err == nil {
		check(t, node.Close())
	}
	if !errors.Is(err, db.ErrOldBuild) {
		t.Errorf("a database of a newer build: got %v, want ErrOldBuild", err)
	}
}
