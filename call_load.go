// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"time"

	"github.com/banyan-go/banyan/internal/transport"
)

// Load is how busy a server is, as it reports with its reply to a routed call: see [Trial]. If Known is set, Backlog is
// the number of its queued messages, and Service the recent average time of such a call.
type Load = transport.Load

const (
	serviceSamples = 16                           // what the average forgets: each sample counts for one of so many
	quickService   = int64(20 * time.Microsecond) // the clock is not read for each call that takes less
	quickEach      = 16                           // but for one of so many
)

// measure reads the clock before a call that is to tell the load, but not before each of many quick ones: 0 then. For the
// process's own turn.
func (p *Self) measure() int64 {
	if p.unmeasured > 0 {
		p.unmeasured--
		return 0
	}
	return max(p.node.sched.Exact(), 1)
}

// told is what the process says of itself after a call that began then; 0: it was not measured. For the process's own turn.
func (p *Self) told(began int64) Load {
	took := int64(0)
	if began != 0 {
		took = max(p.node.sched.Exact()-began, 1)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.related()
	if took != 0 {
		if r.service == 0 {
			r.service = float64(took)
		}
		r.service += (float64(took) - r.service) / serviceSamples
		if int64(r.service) < quickService && took < quickService {
			p.unmeasured = quickEach - 1
		}
	}
	return Load{Known: true, Backlog: p.unhandled(), Service: time.Duration(r.service)}
}

// unhandled is queueLen without the handled part of the batch. Call it on the server's turn, with mu held.
func (p *Self) unhandled() int {
	n := p.queueLen()
	if b := p.inner; b != nil {
		n += len(b.env) - b.pos - int(p.batch.Load())
	}
	return n
}

// toldLater is told from any goroutine, of a reply that was deferred.
func (p *Self) toldLater() Load {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := Load{Known: true, Backlog: p.queueLen()}
	if p.ext != nil {
		l.Service = time.Duration(p.ext.service)
	}
	return l
}
