// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"maps"
	"sync"
	"time"
)

// Failing has the work of a node that makes no progress, for an alarm.
type Failing struct {
	mu    sync.Mutex
	until map[string]time.Time // by id: when it stops counting, since it may have moved to another node
}

const maxFailing = 1000

// Note records a failure that is retried after wait.
func (f *Failing) Note(id string, wait time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.until[id]; known || len(f.until) < maxFailing {
		f.until[id] = time.Now().Add(wait + time.Minute)
	}
}

// Forget removes an id.
func (f *Failing) Forget(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.until, id)
}

// Count returns the number of ids.
func (f *Failing) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.until, func(_ string, t time.Time) bool { return t.Before(now) })
	return len(f.until)
}

// NewFailing returns an empty set.
func NewFailing() *Failing { return &Failing{until: map[string]time.Time{}} }
