// SPDX-License-Identifier: Apache-2.0

package latency

import (
	"sync"
	"sync/atomic"
	"time"
)

// Linger is how long an OnDemand records after it was last read.
const Linger = time.Minute

// OnDemand holds histograms of operations that are too fast to be timed all the time. It records only from a call of
// Recent until Linger after the last one. The zero value is ready, and all methods are safe for concurrent use.
type OnDemand struct {
	current atomic.Pointer[demand] // nil while nobody reads; replaced under mu
	mu      sync.Mutex
}

// demand is one period of recording. It needs no timer: the first operation after until ends it.
type demand struct {
	recorder *Recorder
	until    time.Time
}

// Active reports whether operations should be timed.
func (o *OnDemand) Active() bool { return o.current.Load() != nil }

// Observe records the time since began.
func (o *OnDemand) Observe(l Labels, began time.Time) {
	switch d := o.current.Load(); {
	case d == nil:
	case began.After(d.until):
		o.mu.Lock()
		defer o.mu.Unlock()
		o.current.CompareAndSwap(d, nil)
	default:
		d.recorder.Observe(l, began)
	}
}

// Recent is like [Recorder.Recent], and starts or prolongs the recording.
func (o *OnDemand) Recent() (list []Series, period time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	next := &demand{recorder: new(Recorder), until: now.Add(Linger)}
	if d := o.current.Load(); d != nil && !now.After(d.until) {
		next.recorder = d.recorder
	}
	next.recorder.Enable()
	o.current.Store(next)
	return next.recorder.Recent()
}
