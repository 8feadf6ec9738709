// SPDX-License-Identifier: Apache-2.0

//go:build unix

package cluster_test

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
)

// DrainOn drains at the signals that it was given. Without any it drains at none.
func TestDrainOn(t *testing.T) {
	start := func(name string) *cluster.Cluster {
		n, err := banyan.Start(name)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Stop(context.Background()) })
		c, err := cluster.Start(t.Context(), n, cluster.Config{Secret: "a secret", NoLinks: true})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	stays, leaves := start("a@127.0.0.1"), start("b@127.0.0.1")
	stays.DrainOn(t.Context(), time.Minute)
	drained := leaves.DrainOn(t.Context(), time.Minute, syscall.SIGUSR1)
	if err := syscall.Kill(os.Getpid(), syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	<-drained.Done()
	if !errors.Is(leaves.Err(), cluster.ErrLeft) || stays.Self().State != cluster.Up {
		t.Errorf("with the signal: %v; without: %v", leaves.Err(), stays.Self().State)
	}
}
