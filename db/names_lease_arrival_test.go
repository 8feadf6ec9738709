// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/lease"
)

// TestLeaseNeedsNoTurn suspends the lease servers, which is what a long queue of users' processes amounts to.
func TestLeaseNeedsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		p.votersOnLeases(3)

		terms := map[string]uint64{}
		for name, d := range p.dbs {
			terms[name] = databaseOf(d).leases.Term()
			ctx := databaseOf(d).member.node.Context(t.Context())
			if err := banyan.Suspend(ctx, *databaseOf(d).member.leaseSender.Load()); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(4 * lease.DefaultTTL)

		for name, d := range p.dbs {
			if !databaseOf(d).leases.Valid(terms[name]) {
				t.Errorf("%s has lost its lease", name)
			}
		}
	})
}
