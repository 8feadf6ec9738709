// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/conformance"
)

func TestPrefetchChangesNoResult(t *testing.T) {
	t.Parallel()
	c := conformance.Start(t, at(pgtest.New(t).URL), 1)
	ctx, d, hooks := c.On(0), c.Nodes[0].DB, friend.Of[db.DB]()
	table, err := db.NewTable[int, string](ctx, d, "texts")
	check(t, err)
	check(t, d.Update(ctx, func(tx *db.Tx) (err error) {
		for i := range 100 {
			err = errors.Join(err, table.Put(tx, i, strings.Repeat("x", i%50*22))) // three in fifty are large
		}
		return err
	}))

	ranges := [][2]int{{0, 1}, {0, 16}, {0, 17}, {40, 60}, {48, 52}, {98, 200}, {200, 300}}
	bounds := func() (list [][2][]byte) {
		for _, r := range ranges {
			from, _ := hooks.EncodeKey(r[0])
			end, _ := hooks.EncodeKey(r[1])
			list = append(list, [2][]byte{from, end}, [2][]byte{from})
		}
		return list
	}
	read := func(tx *db.Tx) (text string) {
		for _, r := range ranges {
			text += fmt.Sprintln(table.Lookup(tx, r[0]))
			for row, err := range table.All(tx, db.Within(r[0], r[1])) {
				text += fmt.Sprintln(row, err)
			}
		}
		return text
	}
	compare := func(tx *db.Tx) error {
		want := read(tx)
		if err := hooks.Prefetch(tx, table, bounds); err != nil {
			return err
		}
		if got := read(tx); got != want {
			return fmt.Errorf("got\n%swant\n%s", got, want)
		}
		return nil
	}
	check(t, d.View(ctx, compare))
	check(t, d.Update(ctx, compare))
}
