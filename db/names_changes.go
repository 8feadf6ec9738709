// SPDX-License-Identifier: Apache-2.0

package db

import (
	"sync"

	"github.com/banyan-go/banyan/internal/pace"
)

// changes lets any number of waiters hear that something has changed since they asked.
type changes struct {
	mu   sync.Mutex
	next *pace.Latch // nil: nobody waits
}

func (c *changes) wait() *pace.Latch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = new(pace.Latch)
	}
	return c.next
}

func (c *changes) tell() {
	c.mu.Lock()
	l := c.next
	c.next = nil
	c.mu.Unlock()
	if l != nil {
		l.Open()
	}
}

// NameChanges returns a latch that opens when this node next learns that the holder of any name has changed, including
// when a node is declared down. To miss no change, call it before [Names.WhereIs]. The latch may open spuriously.
func (internals) NameChanges(n *Names) *pace.Latch { return databaseOf(n.db).names.changes.wait() }
