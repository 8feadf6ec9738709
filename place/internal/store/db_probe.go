// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/pace"
)

// A database can refuse all writes while it renews leases. A failed commit does not prove that, since it may be at
// fault itself, and a node that is not ready gets no requests that would show a recovery. So after a failure the node
// writes a probe row until any commit succeeds. A healthy node writes no probes.

const (
	probeInterval = time.Second
	// Commits count as refused after minProbes have failed, and nothing was committed for refusalTime.
	minProbes   = 2
	refusalTime = 3 * time.Second
	// probeStride spreads consecutive probes over the Raft groups, so that one lost group does not fail them all.
	probeStride = 1597
	// probeSlots bounds the rows that failed probes leave behind.
	probeSlots = 8
)

// outage lasts from a failed commit until the next successful one.
type outage struct {
	cause atomic.Pointer[error] // nil until probes have confirmed it
}

// ProbeCommits starts to check whether the database accepts commits. It does not block.
func (d *DB) ProbeCommits() {
	if d.outage.CompareAndSwap(nil, &outage{}) {
		pace.Poke(d.suspect)
	}
}

// CommitsRefused returns an error while all commits of this node fail.
func (d *DB) CommitsRefused() error {
	if o := d.outage.Load(); o != nil && o.cause.Load() != nil {
		return fmt.Errorf("the database refuses all commits: %w", *o.cause.Load())
	}
	return nil
}

func (d *DB) endOutage() {
	if d.outage.Load() != nil {
		d.outage.Store(nil)
	}
}

func (d *DB) runProbes() {
	for {
		select {
		case <-d.suspect:
		case <-d.life.Done():
			return
		}
		o, began := d.outage.Load(), time.Now()
		for n := 1; o != nil && backoff.Sleep(d.life, probeInterval) && d.outage.Load() == o; n++ {
			if err := d.probe(n % probeSlots * probeStride % Buckets); err == nil {
				d.endOutage()
			} else if n >= minProbes && time.Since(began) >= refusalTime {
				o.cause.Store(&err)
			}
		}
	}
}

// probe inserts, updates and deletes a row, because a server may refuse only one of these. Nothing reads the row.
func (d *DB) probe(slot int) error {
	id := shardID{space: "probe", slot: slot}
	for _, row := range []Row{{Value: []byte{1}}, {Value: []byte{2}}, {Delete: true}} {
		ctx, cancel := context.WithTimeout(d.life, Timeout)
		err := d.update(ctx, func(tx *db.Tx) error { return d.write(tx, id, []Row{row}) })
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
