// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/guard"
)

// traceTable has the traces that viewers are polling, by their ids.
type traceTable struct {
	mu   sync.Mutex
	byID map[string]*trace
}

// trace is guarded by the mu of its table.
type trace struct {
	carry.Trace
	ends   time.Time
	lease  *time.Timer
	second time.Time // the one in which taken were taken
	taken  int
	events carry.Events
}

type pollTrace struct{ Trace carry.Trace }

func (m pollTrace) Call(k *kernel, _ *Self) (carry.Events, error) {
	n, q := k.n, m.Trace
	n.traces.mu.Lock()
	defer n.traces.mu.Unlock()
	t := n.traces.byID[q.ID]
	switch {
	case t != nil:
	case q.Stop:
		return carry.Events{}, nil
	case q.Rate < 1 || q.Rate > carry.MaxRate || q.For <= 0 || q.For > carry.MaxTime:
		return carry.Events{}, fmt.Errorf("a trace needs a rate of 1 to %d and a time of up to %v", carry.MaxRate, carry.MaxTime)
	case len(n.traces.byID) >= carry.MaxTraces:
		return carry.Events{}, fmt.Errorf("the node has %d traces, which is the limit", carry.MaxTraces)
	default:
		t = &trace{Trace: q, ends: time.Now().Add(q.For)}
		t.lease = time.AfterFunc(carry.TraceLease, func() {
			n.traces.mu.Lock()
			defer n.traces.mu.Unlock()
			n.endTrace(t)
		})
		if n.traces.byID == nil {
			n.traces.byID = map[string]*trace{}
		}
		n.traces.byID[q.ID] = t
		n.observers.Add(1)
		carry.Users.Add(1)
	}
	events := t.events
	t.events = carry.Events{}
	t.lease.Reset(carry.TraceLease)
	if q.Stop {
		n.endTrace(t)
	}
	return events, nil
}

// endTrace is called with the mu of the table held.
func (n *Node) endTrace(t *trace) {
	t.lease.Stop()
	if n.traces.byID[t.ID] == t {
		delete(n.traces.byID, t.ID)
		n.observers.Add(-1)
		carry.Users.Add(-1)
	}
}

// begin returns what records the end of a step, or nil if no trace takes it.
func (table *traceTable) begin(p *Self, s Step, carried carry.Set) (done func(error)) {
	var takers []*trace
	now := time.Now()
	table.mu.Lock()
	for _, t := range table.byID {
		if t.Process != s.To && (!strings.HasPrefix(t.Process, "<") || t.Process != p.pid.String()) || now.After(t.ends) {
			continue
		}
		if now.Sub(t.second) >= time.Second {
			t.second, t.taken = now, 0
		}
		t.taken++
		if t.taken > t.Rate {
			t.events.Skipped++
		} else {
			takers = append(takers, t)
		}
	}
	table.mu.Unlock()
	if takers == nil {
		return nil
	}
	e := carry.Event{At: now, Kind: s.Kind, Message: clip.Text(fmt.Sprintf("%T%+[1]v", s.Message), maxTracedText), Queued: s.Queued, Values: string(carried)}
	return func(err error) {
		e.Took = time.Since(now)
		if err != nil {
			e.Error = clip.Text(guard.ErrorText(err), maxTracedText)
		}
		table.mu.Lock()
		defer table.mu.Unlock()
		for _, t := range takers {
			t.events.List = append(t.events.List, e)
		}
	}
}

const maxTracedText = 300 // bytes
