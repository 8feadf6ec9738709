// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/ets"
)

// TestExitCodes uses numbers, because scripts depend on them.
func TestExitCodes(t *testing.T) {
	unknown := root()
	unknown.SetArgs([]string{"nodes"})
	for code, errs := range map[int][]error{
		0: {nil},
		1: {errors.New("any other error")},
		2: {usage("x"), unknown.Execute(), db.ErrBackup, db.ErrExists, db.ErrKeyText, db.ErrNotLost, ets.ErrBounds},
		3: {banyan.ErrNoProcess, cluster.ErrNoCluster, cluster.ErrUnknown, db.ErrNoNode, db.ErrNoTable, ets.ErrNoTable},
		4: {banyan.ErrNoConnection, banyan.ErrTimeout, context.DeadlineExceeded, db.ErrNoQuorum},
		5: {dist.ErrCookie, dist.ErrNotAllowed, dist.ErrRefused, dist.ErrTLS, ets.ErrAccess},
		6: {coded{exitPartial, errors.New("some nodes did not answer")}},
	} {
		for _, err := range errs {
			if got := exitCode(err); got != code {
				t.Errorf("%v: exit code %d, want %d", err, got, code)
			}
		}
	}
}
