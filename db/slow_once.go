// SPDX-License-Identifier: Apache-2.0

package db

import "sync"

// slowOnce is sync.Once for a function that waits for timers. Later callers wait on a channel, because a wait for a
// mutex would stop the virtual time of a test.
type slowOnce struct {
	mu   sync.Mutex
	done chan struct{} // nil until the first call
}

// Do calls f unless an earlier call has, and returns when that function has returned.
func (o *slowOnce) Do(f func()) {
	o.mu.Lock()
	first := o.done == nil
	if first {
		o.done = make(chan struct{})
	}
	o.mu.Unlock()
	if !first {
		<-o.done
		return
	}
	defer close(o.done)
	f()
}
