// SPDX-License-Identifier: Apache-2.0

//go:build !previous

package main

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// This file has the code that compiles only with this tree.

const build = "current"

// Added has the fields that only this build's ledgers have.
type Added struct{ Tier int }

// defaults is what the constructor sets, and no handler changes.
var defaults = Added{Tier: 7}

// castCredit is a cast that commits with its turn.
func castCredit(self *banyan.Self, wallet string, m Credit) error {
	return banyan.Cast(self, wallets.Of(wallet), m)
}

func pendingJobs(ctx context.Context, node banyan.Atom, name string) ([]ops.Work, error) {
	list, _, err := ops.PlaceAt(node).Work(ctx, ops.WorkFilter{Name: name}, 10)
	return list, err
}
