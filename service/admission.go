// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/sysmon"
)

// A node that is short of CPU answers its lease's heartbeats late, because they wait behind the requests. So while many
// requests are in progress, the service measures how long a new process waits for its first turn. If that approaches
// what a lease can bear, it limits the number of requests in progress, and refuses the rest at once.

const (
	// minAdmitted requests are always admitted, and need no measurements.
	minAdmitted = 8
	// A delay above maxDelay halves the limit, and one below half of that raises it by an eighth. A lease survives
	// about a second, which four such delays in a row must not add up to.
	maxDelay      = 100 * time.Millisecond
	probeInterval = 10 * time.Millisecond

	overloaded sysmon.Kind = "overloaded"
)

// errOverloaded: the request was not handled, and may be sent again.
var errOverloaded = fmt.Errorf("the node is overloaded: %w", banyan.ErrNotDelivered)

// admission limits the requests in progress. The zero value admits all.
type admission struct {
	active  atomic.Int64
	limit   atomic.Int64 // 0: none
	refused atomic.Uint64
	busy    chan struct{} // more than minAdmitted are active; has room for one
}

// enter reports whether a request may begin. If so, call leave afterwards.
func (a *admission) enter() bool {
	active := a.active.Add(1)
	if active <= minAdmitted {
		return true
	}
	select {
	case a.busy <- struct{}{}:
	default:
	}
	if limit := a.limit.Load(); limit != 0 && active > limit {
		a.active.Add(-1)
		a.refused.Add(1)
		return false
	}
	return true
}

func (a *admission) leave() { a.active.Add(-1) }

// nextLimit returns the limit after a delay was measured.
func nextLimit(limit, active int64, delay time.Duration) int64 {
	switch {
	case delay > maxDelay && limit == 0:
		return max(active/2, minAdmitted)
	case delay > maxDelay:
		return max(min(limit, active)/2, minAdmitted)
	case limit == 0 || delay > maxDelay/2:
		return limit
	case limit > 4*active: // the load has gone
		return 0
	}
	return limit + limit/8
}

// regulate sets the limit until ctx is done. probe returns when new work has had its turn.
func (a *admission) regulate(ctx context.Context, probe func()) {
	timer := time.NewTimer(probeInterval)
	defer timer.Stop()
	for {
		if a.limit.Load() == 0 {
			select {
			case <-a.busy:
			case <-ctx.Done():
				return
			}
		}
		began := time.Now()
		timer.Reset(probeInterval)
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		probe()
		a.limit.Store(nextLimit(a.limit.Load(), a.active.Load(), time.Since(began)-probeInterval))
	}
}

// watchLoad starts admission control, and an alarm for refused requests. Call it before requests are served.
func (s *Service) watchLoad(ctx context.Context, m *sysmon.Monitor) {
	a := &s.admission
	a.busy = make(chan struct{}, 1)
	go a.regulate(ctx, func() { // exits with ctx
		ran := make(chan struct{})
		if _, err := banyan.Go(s.Node, func(*banyan.Self) error { close(ran); return nil }); err == nil {
			select {
			case <-ran:
			case <-ctx.Done():
			}
		}
	})
	var before uint64
	var last time.Time
	m.AddSource(func(now time.Time) []sysmon.Reading {
		if refused := a.refused.Load(); refused != before {
			before, last = refused, now
		}
		if now.Sub(last) > 10*time.Second {
			return nil
		}
		return []sysmon.Reading{{Kind: overloaded, On: "http", Over: true,
			Text:   fmt.Sprintf("the node is short of CPU, and has refused %d requests with status 503 since it started", before),
			Advice: "Add nodes or CPU, or reduce the load."}}
	})
}
