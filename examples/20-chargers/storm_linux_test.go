// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestStorm connects all devices at once to nodes that need much longer than a call's timeout for them.
func TestStorm(t *testing.T) {
	needs.Nightly(t)
	needs.Root(t)
	var quotas []*harness.Quota
	t.Cleanup(func() { // after the nodes have exited
		for _, quota := range quotas {
			harness.Check(t, quota.Remove())
		}
	})
	f := startFleet(t)
	for _, n := range f.cluster.Nodes {
		quota, err := harness.NewQuota(n.Process)
		harness.Check(t, err)
		quotas = append(quotas, quota)
		harness.Check(t, quota.Limit(0.15))
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer f.work.Wait()
	defer cancel()
	f.connectAll(ctx)
	for _, n := range f.cluster.Nodes {
		if strings.Contains(n.Log(), "lease expired") {
			t.Errorf("%s has lost its lease", n.Name)
		}
	}
}
