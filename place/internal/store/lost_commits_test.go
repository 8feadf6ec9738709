// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/test/memengine"
)

func openOnServer(t *testing.T, server *memengine.Server) *db.DB {
	node, err := banyan.Start("n@localhost", banyan.WithLogger(slog.New(slog.DiscardHandler)))
	must(t, err)
	t.Cleanup(func() { must(t, node.Stop(context.Background())) })
	d, err := hooks.StartExternal(t.Context(), node, external.Options{Engine: server.Open(""), Lease: external.DefaultLease})
	must(t, err)
	t.Cleanup(func() { must(t, d.Close()) })
	return d
}

// A state may have the changes of a lost turn, whose posts and jobs are gone.
func TestHolderCommitsNothingAfterLostCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := memengine.NewServer(1)
		b := dbBackend(t, openOnServer(t, server))
		old := b.rows(0, 0, 1)
		must(t, <-begin(old, row("k", "replicated")))
		standby := server.Standby()
		must(t, <-begin(old, row("k", "lost")))
		server.Failover(standby, 0)
		<-time.After(3 * time.Second) // the node notices the loss, and gets a new lease

		if err := <-begin(old, row("k", "after lost")); !errors.Is(err, ErrStale) {
			t.Errorf("got %v, want ErrStale", err)
		}
		expectRow(t, b.rows(0, 0, 2), "k", "replicated")
	})
}

// The standby lacks the last renewals of a node that has not noticed the failover, and still relies on them.
func TestLeaseOfAnotherNodeOutlastsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := memengine.NewServer(1)
		d := openOnServer(t, server)
		other := server.Open("")
		defer other.Close()
		lease := external.Lease{Node: "other@localhost", Left: external.DefaultLease}
		var err error
		lease.ID, err = other.NewLease(t.Context(), lease)
		must(t, err)
		standby := server.Standby()
		for range 8 {
			<-time.After(external.DefaultLease / 4)
			_, err = other.Renew(t.Context(), lease, external.Seen{}, nil)
			must(t, err)
		}
		server.Failover(standby, 0)
		observer := server.Open("") // the failover has broken the connections of other
		defer observer.Close()
		exists := func() bool {
			leases, err := observer.Leases(t.Context())
			must(t, err)
			return slices.ContainsFunc(leases, func(l external.Lease) bool { return l.Node == lease.Node })
		}
		<-time.After(external.DefaultLease * 9 / 10)
		if hooks.CommitsLostAt(d) == nil || !exists() {
			t.Errorf("the loss was noticed at %v, and the lease exists: %v", hooks.CommitsLostAt(d), exists())
		}
		<-time.After(2 * external.DefaultLease)
		if exists() {
			t.Error("the lease has not been revoked")
		}
	})
}

func TestCommitsThatWaitThroughLossAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := memengine.NewServer(1)
		d := openOnServer(t, server)
		table, err := db.NewTable[int, int](t.Context(), d, "t")
		must(t, err)
		put := func(key int) error {
			return d.Update(t.Context(), func(tx *db.Tx) error { return table.Put(tx, key, key) })
		}
		standby := server.Standby()
		must(t, put(0))
		endOutage := server.Inject(memengine.Fault{Down: true})
		server.Failover(standby, 0)
		var writers sync.WaitGroup
		for key := 1; key <= 8; key++ {
			writers.Go(func() {
				if err := put(key); !errors.Is(err, db.ErrStale) {
					t.Errorf("commit %d: got %v, want ErrStale", key, err)
				}
			})
			<-time.After(30 * time.Millisecond) // so that they retry one after another
		}
		endOutage()
		writers.Wait()
	})
}

func TestUpdateIsNotRetriedAcrossLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := memengine.NewServer(1)
		d := openOnServer(t, server)
		table, err := db.NewTable[int, int](t.Context(), d, "t")
		must(t, err)
		standby := server.Standby()
		must(t, d.Update(t.Context(), func(tx *db.Tx) error { return table.Put(tx, 0, 1) }))
		failOver := sync.OnceFunc(func() {
			server.Failover(standby, 0)
			<-time.After(2 * time.Second) // the node notices the loss, and gets a new lease
		})
		err = d.Update(t.Context(), func(tx *db.Tx) error {
			_, err := table.Get(tx, 0)
			failOver()
			if err != nil {
				return err
			}
			for _, err := range table.All(tx, db.Range[int]{}) {
				if err != nil {
					return err
				}
			}
			return table.Put(tx, 1, 1)
		})
		if !errors.Is(err, db.ErrStale) {
			t.Errorf("got %v, want ErrStale", err)
		}
	})
}
