// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
)

func dbBackend(t *testing.T, dbs ...*db.DB) backend {
	var nodes []*DB
	for _, d := range dbs {
		s := openStore(t, d)
		must(t, s.openStates(t.Context()))
		nodes = append(nodes, s)
	}
	return backend{
		nodes: len(nodes),
		rows: func(node, shard int, token uint64) Rows {
			return nodes[node].rows(entityShard("test", shard, 64), token, true)
		},
		transactions: func() uint64 { return logEntries(nodes...) },
		tooLarge:     5 << 20,
	}
}

func TestRowsInOneProcess(t *testing.T) {
	testRows(t, func(t *testing.T, test func(*testing.T, backend)) {
		synctest.Test(t, func(t *testing.T) { test(t, dbBackend(t, openDB(t))) })
	})
}

// With four nodes, each group has a leader, two followers and a node without a replica.
func TestRowsInCluster(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	inCluster := func(t *testing.T, test func(*testing.T, backend)) {
		synctest.Test(t, func(t *testing.T) {
			sim, dbs := openCluster(t, 4)
			b := dbBackend(t, dbs...)
			b.cut = func(node int, outgoing bool) func() {
				for other := range dbs {
					switch {
					case other == node:
					case outgoing:
						sim.Drop(nodeName(node), nodeName(other))
					default:
						sim.Drop(nodeName(other), nodeName(node))
					}
				}
				return func() { sim.HealAll(); sim.Connect() }
			}
			test(t, b)
		})
	}
	testRows(t, inCluster)
	t.Run("UnknownOutcome", func(t *testing.T) { inCluster(t, rowsUnknownOutcome) })
}

// Close completes every commit, and those that it acknowledged are stored.
func TestCloseCompletesCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDB(t)
		s := openStore(t, d)
		must(t, s.openStates(t.Context()))
		rows := func(shard int) Rows { return s.rows(entityShard("test", shard, 64), 1, true) }
		r := rows(0)
		var results []<-chan error
		for i := range 100 {
			results = append(results, begin(r, row(fmt.Sprint(i), "v")))
		}
		s.Close()
		for _, r := range []Rows{r, rows(63)} {
			if err := <-begin(r, row("late", "v")); !errors.Is(err, db.ErrClosed) {
				t.Errorf("commit after Close: got %v, want ErrClosed", err)
			}
		}
		next := dbBackend(t, d).rows(0, 0, 2)
		for i, result := range results {
			if <-result == nil {
				expectRow(t, next, fmt.Sprint(i), "v")
			}
		}
	})
}
