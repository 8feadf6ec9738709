// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"context"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Drain resolves the transactions that are prepared in a group at the time of the call. One that is still undecided
// after Expiry is aborted, as it would be if it blocked another transaction.
func (c *Coordinator) Drain(ctx context.Context, group uint64) error {
	return c.drain(ctx, group, txn.Holder{})
}

// drain is Drain without the transaction that has the session and number of except.
func (c *Coordinator) drain(ctx context.Context, group uint64, except txn.Holder) error {
	open, err := c.prepared(ctx, group)
	if err != nil {
		return err
	}
	// A busy group has many, and each takes several round trips.
	return c.Each(ctx, len(open), func(ctx context.Context, i int) error {
		h := open[i]
		if h.Session == except.Session && h.Seq == except.Seq {
			return nil
		}
		for attempt := 0; ; attempt++ {
			verdict, err := c.push(ctx, h, group, h.Start)
			if err != nil || verdict != txn.Prepared {
				return err
			}
			if err := c.Pause(ctx, attempt); err != nil {
				return err
			}
		}
	})
}
