// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"context"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Undecided is Committed if none of the writers is committed yet: then what they are about to write in the group comes later than what was read. One that is decided
// has its part in the group resolved.
func (c *Coordinator) Undecided(ctx context.Context, group uint64, writers []txn.Holder) (txn.Outcome, error) {
	all := txn.Outcome{Verdict: txn.Committed}
	for _, h := range writers {
		verdict, err := c.ask(ctx, h, group)
		if err != nil {
			return txn.Outcome{}, err
		}
		if verdict != txn.Prepared && verdict != txn.Closed {
			all = txn.Outcome{Verdict: txn.Conflict}
		}
	}
	return all, nil
}
