// SPDX-License-Identifier: Apache-2.0

package db_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db"
)

// leaseLogs cuts off one of three nodes, then all of them, and returns the warnings and errors about leases. Before and
// during the first fault, it calls step with the first node.
func leaseLogs(t *testing.T, step func(when string, d *db.DB, node *banyan.Node)) string {
	var mu sync.Mutex
	var logs []string
	keep := func(_ string, r slog.Record) bool {
		mu.Lock()
		defer mu.Unlock()
		if r.Level >= slog.LevelWarn && strings.Contains(r.Message, " lease") {
			logs = append(logs, r.Message)
		}
		return true
	}
	names := []string{"a@sim", "b@sim", "c@sim"}
	sim := banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.LogFilter(keep))
	sim.Connect()
	dbs := make([]*db.DB, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			d, err := db.Start(t.Context(), sim.Node(name), db.Options{Expect: []banyan.Atom{"a@sim", "b@sim", "c@sim"}})
			if err != nil {
				t.Error(err)
				return
			}
			dbs[i] = d
			t.Cleanup(func() { _ = d.Close() })
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	<-time.After(5 * time.Second)
	step("before", dbs[0], sim.Node(names[0]))
	for _, isolated := range [][]string{names[:1], names} {
		for _, name := range isolated {
			sim.Isolate(name)
		}
		<-time.After(10 * time.Second)
		if len(isolated) == 1 {
			step("during", dbs[0], sim.Node(names[0]))
		}
		<-time.After(10 * time.Second)
		sim.HealAll()
		<-time.After(20 * time.Second)
	}
	mu.Lock()
	defer mu.Unlock()
	return strings.Join(logs, "\n")
}

func TestNoLeaseLogsWithoutNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if logs := leaseLogs(t, func(string, *db.DB, *banyan.Node) {}); logs != "" {
			t.Errorf("a program without names has logged:\n%s", logs)
		}
	})
}

func TestLeaseLogsWithNames(t *testing.T) {
	for _, start := range []string{"before", "during"} {
		synctest.Test(t, func(t *testing.T) {
			logs := leaseLogs(t, func(when string, d *db.DB, node *banyan.Node) {
				if when != start {
					return
				}
				names, err := db.StartNames(d, node)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(names.Close)
			})
			if strings.Count(logs, "db: lease expired") < 2 || !strings.Contains(logs, "has lost its leases") {
				t.Errorf("with names started %s a partition, the logs are:\n%s", start, logs)
			}
		})
	}
}
