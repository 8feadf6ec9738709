// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/db"
)

// testTableIndexes adds indexes to a full table on two nodes. The first node stays without them.
func testTableIndexes(t *testing.T, c *Cluster) {
	for name, options := range map[string][]db.TableOption{"indexed": nil, "indexed and spread": {db.Partitioned()}} {
		plain := openOnAll[int, int](t, c, name, options...)[0]
		Check(t, c.Nodes[0].DB.Update(c.On(0), func(tx *db.Tx) (err error) {
			for k := range 600 {
				err = errors.Join(err, plain.Put(tx, k, 1000-k))
			}
			return err
		}))
		byHundred := db.Index("hundred", func(_, v int) (int, bool) { return v / 100, true })
		byValue := db.Unique("value", func(_, v int) (int, bool) { return v, true })
		tables := make([]*db.Table[int, int], 2)
		Check(t, together(2, func(i int) (err error) {
			n := len(c.Nodes) - 1 - i
			tables[i], err = db.NewTable[int, int](c.On(n), c.Nodes[n].DB, name, append(slices.Clone(options), byHundred, byValue)...)
			return err
		}))

		var winners atomic.Int32
		Check(t, together(8, func(i int) error {
			n := len(c.Nodes) - 1 - i%2
			err := c.Nodes[n].DB.Update(c.On(n), func(tx *db.Tx) error { return tables[i%2].Put(tx, 1000+i, 5000) })
			if err == nil {
				winners.Add(1)
			} else if errors.Is(err, db.ErrExists) {
				return nil
			}
			return err
		}))
		Check(t, equal("writers of one unique value", int(winners.Load()), 1))

		Check(t, c.Nodes[0].DB.Update(c.On(0), func(tx *db.Tx) error {
			return errors.Join(plain.Put(tx, 0, 399), plain.Delete(tx, 599))
		}))
		last := len(c.Nodes) - 1
		Check(t, c.Nodes[last].DB.View(c.On(last), func(tx *db.Tx) error {
			lowest, errRange := keysOf(byValue.Range(tx, db.Range[int]{To: new(404)}))
			back, errBack := keysOf(byValue.Backward(tx, db.Within(997, 5000)))
			hundred, errLookup := keysOf(byHundred.Lookup(tx, 4))
			all, errCount := byHundred.CountRange(tx, db.Range[int]{})
			row, _, errFind := byValue.Find(tx, 700)
			return errors.Join(errRange, errBack, errLookup, errCount, errFind,
				equal("range", fmt.Sprint(lowest), "[0 598 597]"), equal("backward", fmt.Sprint(back), "[1 2 3]"),
				equal("lookup", len(hundred), 98), equal("count", all, 600), equal("find", row.Key, 300))
		}))
	}
}
