// SPDX-License-Identifier: Apache-2.0

package doze

import (
	"runtime"
	"sync"
	"time"
)

// Lock locks a mutex whose holder may wait for a simulated disk. Virtual time does not advance while a goroutine waits
// for a mutex, so in a simulation Lock polls instead.
func (c *Clock) Lock(m *sync.Mutex) {
	if c == nil {
		m.Lock()
		return
	}
	const yields = 100 // the holder is usually just running, and then no time should pass
	for tries := 0; !m.TryLock(); tries++ {
		if tries < yields {
			runtime.Gosched()
		} else {
			time.Sleep(100 * time.Microsecond)
		}
	}
}
