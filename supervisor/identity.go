// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/restart"
)

// A child that waits for a restart has no pid, and a restart can replace the pid that a caller has just read. So a
// supervisor also knows a child by earlier pids, until the child stops for good.

// recentPIDs is how many pids are kept in addition to the first, which is the one that StartChild returned.
const recentPIDs = 8

// keepOldPID records the pid of a child that is about to be restarted.
func (s *Server) keepOldPID(c *child, pid banyan.PID) {
	if len(c.oldPIDs) > recentPIDs {
		delete(s.byOldPID, c.oldPIDs[1])
		c.oldPIDs = slices.Delete(c.oldPIDs, 1, 2)
	}
	if s.byOldPID == nil {
		s.byOldPID = map[banyan.PID]*child{}
	}
	c.oldPIDs = append(c.oldPIDs, pid)
	s.byOldPID[pid] = c
}

func (s *Server) dropOldPIDs(c *child) {
	for _, pid := range c.oldPIDs {
		delete(s.byOldPID, pid)
	}
	c.oldPIDs = nil
}

func (c *child) lastPID() banyan.PID {
	if len(c.oldPIDs) == 0 {
		return banyan.PID{}
	}
	return c.oldPIDs[len(c.oldPIDs)-1]
}

// mayWait reports whether a child may be without a pid. One with a Backoff counts also while it runs, so that a result
// does not depend on the moment of the call.
func (c *child) mayWait(status restart.Status) bool {
	return c.spec.backoff != nil || status == restart.Restarting
}

// findByOldPID returns nil for any other child: a caller that has a stale pid does not mean its healthy successor.
func (s *Server) findByOldPID(pid banyan.PID) *child {
	c := s.byOldPID[pid]
	if status, ok := coreOf(s).Status(c); !ok || !c.mayWait(status) {
		return nil
	}
	return c
}

func errKnownByPID(id string) error {
	return fmt.Errorf("child %q: %w: children of a dynamic supervisor are known by their pid", id, ErrNotFound)
}

// findDynamic finds a child of a Dynamic supervisor that may have no pid.
func (s *Server) findDynamic(id string) (*child, error) {
	var found *child
	for c, status := range coreOf(s).All() {
		if c.spec.ID != id || !c.mayWait(status) {
			continue
		}
		if found != nil {
			return nil, fmt.Errorf("child %q: %w: several children have this id: use a pid that Which lists", id, ErrNotFound)
		}
		found = c
	}
	if found == nil {
		return nil, errKnownByPID(id)
	}
	return found, nil
}
