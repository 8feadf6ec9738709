// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"context"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/health"
)

func TestStoppedNodeIsNotReady(t *testing.T) {
	n, err := banyan.Start("stopped@127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
	expectReady(t, health.Handler(n, health.Options{}), "not ready\nnode has stopped\n")
}
