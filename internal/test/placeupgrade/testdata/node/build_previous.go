// SPDX-License-Identifier: Apache-2.0

//go:build previous

package main

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file has the code that compiles only with the previous release.

const build = "previous"

// Added has no fields in this build.
type Added struct{}

var defaults Added

// castCredit posts, because a cast of this release can be lost.
func castCredit(self *banyan.Self, wallet string, m Credit) error {
	return place.Post(self, wallets.Of(wallet), m)
}

func pendingJobs(ctx context.Context, node banyan.Atom, name string) ([]place.Work, error) {
	list, _, err := place.At(node).Work(ctx, place.WorkFilter{Name: name}, 10)
	return list, err
}
