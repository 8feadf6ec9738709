// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// A server's tools can copy or rewind a database without leaving a trace. So every node assumes that they have:
//
//   - The leases may be those of the original's nodes. A starting node waits until one is renewed, or all have expired.
//   - Higher tokens may have been given out. Every admission raises the tokens to the server's clock, which runs faster
//     than versions rise.

// leasePoll is the interval at which a starting node reads the leases.
const leasePoll = 25 * time.Millisecond

// awaitOwnLeases returns when no lease can belong to a node that uses another copy of the database. Only leases with an
// address count. A node announces one after it has passed this check itself, and before it holds any name.
func (l *serverLeases) awaitOwnLeases(ctx context.Context) error {
	left := map[uint64]time.Duration{}
	for warnAt := time.Now().Add(2 * external.DefaultLease); ; {
		var leases []external.Lease
		if err := l.s.retry(ctx, func(ctx context.Context) (err error) {
			leases, err = l.s.engine.Leases(ctx)
			return err
		}); err != nil {
			return err
		}
		leases = slices.DeleteFunc(leases, func(x external.Lease) bool { return x.Address == "" })
		if len(leases) == 0 {
			return nil
		}
		last := leases[0]
		for _, other := range leases {
			if before, ok := left[other.ID]; ok && other.Left > before {
				return nil
			}
			left[other.ID] = other.Left
			if other.Left > last.Left {
				last = other
			}
		}
		if last.Left < 0 {
			return l.s.retry(ctx, func(ctx context.Context) error { return l.s.engine.Revoke(ctx, 0) })
		}
		if time.Now().After(warnAt) {
			warnAt = time.Now().Add(time.Minute)
			logqueue.Of(l.s.rpc.node).Warn("no node renews its lease, waiting for expiry", "holder", last.Node, "left", last.Left)
		}
		if err := l.s.db.rest(ctx, leasePoll); err != nil {
			return fmt.Errorf("%s: the lease of %s is not being renewed: start again when it has expired, in %v: %w",
				l.s.engine.Name(), last.Node, last.Left.Round(time.Second), err)
		}
	}
}

// unusedSteps returns the steps that apply to no name, and never will because a later step exists.
func (l *serverLeases) unusedSteps(ctx context.Context) (unused tokenSteps, err error) {
	err = l.s.db.view(context.WithValue(ctx, loadingNames{}, true), func(tx *Tx) error {
		steps, err := stepsOf(tx)
		if err != nil || len(steps) == 0 {
			return err
		}
		unused = slices.Clone(steps[:len(steps)-1])
		return inView(ctx, namesTable, tx.parts[txn.MetaGroup].view, func(_ Row[string, nameRow], version uint64) {
			add := steps.token(version) - version
			unused = slices.DeleteFunc(unused, func(s tokenStep) bool { return s.Add == add })
		})
	})
	return unused, err
}
