// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// TestSlowDisk makes each sync of one node take 600 ms. Clients keep using all three nodes.
func TestSlowDisk(t *testing.T) {
	if !canDelaySyncs {
		t.Skip("it needs linux/amd64")
	}
	const avoidedWithin = 30 * time.Second
	c := startCluster(t)
	slow := c.Nodes[2]
	setDelay := func(delay string) {
		_, err := slow.Do("POST", "/syncs/"+delay, nil)
		harness.Check(t, err)
	}
	c.measure(6, 10*time.Second)
	l := c.load(6, c.Nodes...)
	setDelay("600ms")
	pass(avoidedWithin + 10*time.Second)
	for from := time.Duration(0); from < avoidedWithin; from += 5 * time.Second {
		t.Logf("from %v: %v", from, l.Between(from, from+5*time.Second))
	}
	// Closed-loop clients would hide slow keys from the p99, because those get few requests.
	if r := l.Since(avoidedWithin); r.PerSecond == 0 || r.P99 >= 100*time.Millisecond || r.Max >= 600*time.Millisecond {
		t.Errorf("after %v: %v", avoidedWithin, r)
	}
	if alarms := c.logged(`msg="alarm: `); len(alarms) != 1 || !strings.Contains(alarms[0], "disk is slow") {
		t.Errorf("want one alarm about the disk, got %q", alarms)
	}
	if n := c.metric(slow, "banyan_db_sync_duration_seconds_sum"); n < 5 {
		t.Errorf("the metric has %v seconds of syncs", n)
	}

	setDelay("0s")
	harness.Check(t, c.Await(t.Context(), "the return of the shards", func(context.Context) error {
		if c.metric(slow, "banyan_entity_shards") == 0 {
			return errors.New("the node has none")
		}
		return nil
	}))
	l.stop()
	if r := l.Since(0); len(r.Failures) > 0 {
		t.Errorf("requests have failed: %v", r)
	}
	c.expectIntact()
}
