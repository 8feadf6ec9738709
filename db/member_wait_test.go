// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// page is a log that tests read.
type page struct {
	mu   sync.Mutex
	text strings.Builder
}

func (p *page) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

func (p *page) has(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Contains(p.text.String(), text)
}

// A start that waits for other nodes says so, and for which.
func TestStartSaysWhomItWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log page
		names := []string{"n1@sim", "n2@sim", "n3@sim"}
		sim := banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.NodeOptions(banyan.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
		fs := map[string]vfs.FS{names[0]: vfs.NewMem(), names[1]: vfs.NewMem(), names[2]: vfs.NewMem()}
		open := func(name string, within time.Duration) (*DB, error) {
			ctx, cancel := context.WithTimeout(t.Context(), within)
			defer cancel()
			return start(ctx, sim.Node(name), fs[name], Options{Dir: "db", Expect: sims(names)})
		}
		if _, err := open(names[0], 5*time.Second); err == nil || !log.has("for all initial nodes") || !log.has("start n2@sim, n3@sim") {
			t.Error(err)
		}
		sim.Connect()
		var all sync.WaitGroup
		for _, name := range names {
			all.Go(func() {
				d, err := open(name, time.Minute)
				if err != nil {
					t.Error(err)
				} else if err := d.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if log.has("waiting for a quorum") {
			t.Error("it says that it waits, and does not")
		}
		d, err := open(names[0], 10*time.Second)
		if err == nil {
			_ = d.Close() // synctest waits for its end
		}
		if err == nil || !log.has("waiting for a quorum") {
			t.Error(err)
		}
	})
}

// Each start of those that create a database returns when one node may be lost, whoever has created it.
func TestStartWaitsForCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := []string{"n1@sim", "n2@sim", "n3@sim"}
		sim := banyantest.Cluster(t, banyantest.Nodes(names...))
		sim.Connect()
		var all, seen sync.WaitGroup
		seen.Add(len(names))
		for _, name := range names {
			all.Go(func() {
				d, err := start(t.Context(), sim.Node(name), vfs.NewMem(), Options{Dir: "db", Expect: sims(names)})
				if err != nil {
					t.Error(err)
					seen.Done()
					return
				}
				for _, g := range groups() {
					if st, ok := databaseOf(d).host().Status(g); !ok || len(st.Conf.Raft.GetVoters()) < len(names) {
						t.Errorf("%s: group %d has voters %v", name, g, st.Conf.Raft.GetVoters())
					}
				}
				seen.Done()
				seen.Wait()
				if err := d.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	})
}

// A program that opens its tables while its node hears no other one goes on when it does: on a busy machine that is a
// moment in which the others get no time.
func TestTablesWaitForMajority(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		p.sim.Isolate("n1@sim")
		d := p.dbs["n1@sim"]
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := NewTable[string, int](ctx, d, "early"); !errors.Is(err, ErrNoQuorum) {
			t.Error("without a majority:", err)
		}
		time.AfterFunc(3*time.Second, p.sim.HealAll)
		if _, err := NewTable[string, int](t.Context(), d, "late"); err != nil {
			t.Error(err)
		}
	})
}
