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
	for _, h := range open {
		for attempt := 0; h.Session != except.Session || h.Seq != except.Seq; attempt++ {
			verdict, err := c.push(ctx, h, group, h.Start)
			if err != nil {
				return err
			}
			if verdict != txn.Prepared {
				break
			}
			if err := c.Pause(ctx, attempt); err != nil {
				return err
			}
		}
	}
	return nil
}
