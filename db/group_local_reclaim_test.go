// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
)

func TestPageAfterLargeDeletion(t *testing.T) {
	const count, kept, batch = 3000, 20, 500
	tests := map[string]struct {
		firstKept int
		backward  bool
		more      uint16
	}{
		"all":           {firstKept: count},
		"head":          {firstKept: count - kept},
		"head backward": {firstKept: count - kept, backward: true},
		"tail backward": {backward: true},
		"two slots":     {firstKept: count - kept, more: 1},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			d := openOn(t, vfs.NewMem())
			queue := table[int, int](t, d, "queue")
			forAll := func(f func(tx *Tx, i int) error) {
				for first := 0; first < count; first += batch {
					update(t, d, func(tx *Tx) (err error) {
						for i := first; i < first+batch && err == nil; i++ {
							err = f(tx, i)
						}
						return err
					})
				}
			}
			steps := func() uint64 {
				v, err := databaseOf(d).here(queue.GroupOf(0)).view(t.Context(), true)
				noError(t, err)
				defer v.close()
				scan := txn.Scan{From: queue.at(0), To: queue.at(count), More: test.more}
				_, err = v.page(t.Context(), scan, test.backward, kept/2)
				noError(t, err)
				return v.(*localView).it.Stats().InternalStats.PointCount
			}
			forAll(func(tx *Tx, i int) error { return queue.Put(tx, i, i) })
			before := steps()
			forAll(func(tx *Tx, i int) error {
				if i >= test.firstKept && i < test.firstKept+kept {
					return nil
				}
				return queue.Delete(tx, i)
			})
			if n := steps(); n < count-kept {
				t.Fatalf("%s: the first page took only %d steps, so the test shows nothing", name, n)
			}
			time.Sleep(20 * time.Second) //lint:sleep virtual time
			if n := steps(); n > 2*before {
				t.Errorf("%s: a page takes %d steps, and took %d before the deletion", name, n, before)
			}
		})
	}
}

func TestEmptyScanIsRepeatedOnlyAfterAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		queue := table[int, int](t, d, "queue")
		expectScan := func(wantRuns int, wantRead bool) {
			t.Helper()
			synctest.Wait()
			v, err := databaseOf(d).localOf(queue.GroupOf(0)).view(t.Context(), true)
			noError(t, err)
			defer v.close()
			runs, err := v.page(t.Context(), txn.Scan{From: queue.at(0), To: queue.at(9), More: 1}, false, 1)
			noError(t, err)
			if read := v.(*localView).it != nil; len(runs) != wantRuns || read != wantRead {
				t.Errorf("%d runs, read %v; want %d, %v", len(runs), read, wantRuns, wantRead)
			}
		}
		expectScan(0, true)
		expectScan(0, false)
		update(t, d, func(tx *Tx) error { return queue.Put(tx, 1, 1) })
		expectScan(1, true)
	})
}
