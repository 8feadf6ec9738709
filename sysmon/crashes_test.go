// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/sysmon"
)

// crashChildren has so many children crash, one after the other and at one instant.
func crashChildren(ctx context.Context, t *testing.T, n *banyan.Node, children int) {
	t.Helper()
	for i := range children {
		ref, err := banyan.SpawnState(n, &patient{}, friend.Of[banyan.Node]().Supervised(&procinfo.Child{ID: fmt.Sprint("printer ", i)}))
		if err == nil {
			err = banyan.Cast(ctx, ref, fail{})
		}
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	}
}

// The node remembers 64 crashes: of many children that all crash, it has no three of any.
func TestManyChildrenCrash(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		for range 3 {
			crashChildren(ctx, t, n, 100)
			after(m, time.Second)
		}
		if got := after(m, time.Second); !slices.Contains(got, sysmon.Crashing) {
			t.Errorf("%v", got)
		}
		expect(t, m, 10*time.Second)
	})
}

func TestLimitOfManyCrashes(t *testing.T) {
	ill(t, sysmon.Limits{Crashes: 100}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		for range 100 {
			crashChildren(ctx, t, n, 1)
			after(m, 50*time.Millisecond)
		}
		expect(t, m, time.Second, sysmon.Crashing)
	})
}

func TestCrashesAtOneInstant(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		crashChildren(ctx, t, n, 5)
		expect(t, m, 20*time.Second)
		if events := m.Recent(100); len(events) != 5 {
			t.Errorf("%d events of 5 crashes", len(events))
		}
	})
}
