// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"testing"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// Keep all tests of this directory in package workflow_test. One in package workflow would make go test compile
// service and servicetest a second time.

// runCluster is servicetest.Run with few shards, because 256 would take most of a test's time.
func runCluster(t *testing.T, nodes int, f func(*servicetest.Cluster), placed ...place.Placed) {
	t.Helper()
	servicetest.Run(t, nodes, f, append(placed, servicetest.FewShards())...)
}

// runService is servicetest.RunService with few shards.
func runService(t *testing.T, nodes int, f func(*servicetest.Cluster), parts ...any) {
	t.Helper()
	servicetest.RunService(t, nodes, f, append(parts, servicetest.FewShards())...)
}
