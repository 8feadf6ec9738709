// SPDX-License-Identifier: Apache-2.0

package transport

import (
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/sched"
)

// Pace is what is known of how long some work takes, see the runtime's Paced. The zero Pace knows nothing. It may be
// used by any number of processes.
type Pace struct {
	rest atomic.Int32
	key  atomic.Uint32 // a sched.Key; 0 until it is first needed
}

// TurnKey is the key under which the scheduler measures the work.
func (c *Pace) TurnKey() sched.Key {
	if c.key.Load() == 0 {
		c.key.CompareAndSwap(0, uint32(sched.NewKey()))
	}
	return sched.Key(c.key.Load())
}

// paceRest is how often work that has lasted is expected to last again, before it is tried once more.
const paceRest = 64

// Lasted records that the work has held up the reader of a connection.
func (c *Pace) Lasted() { c.rest.Store(paceRest) }

// Lasts reports whether the work is expected to last.
func (c *Pace) Lasts() bool { return c.rest.Load() > 0 && c.rest.Add(-1) >= 0 }
