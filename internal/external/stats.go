// SPDX-License-Identifier: Apache-2.0

package external

import (
	"errors"
	"sync/atomic"
)

// Stats describes a node's use of an engine to its metrics.
type Stats struct {
	// Available reports whether the node has its lease. It is nil until the node has connected.
	Available atomic.Pointer[func() bool]
	// Each attempt to commit counts in one of these.
	Commits, Conflicts, Refused, Failed atomic.Uint64
}

// Count records a result of Engine.Commit. s may be nil.
func (s *Stats) Count(out Outcome, err error) {
	switch {
	case s == nil:
	case err != nil && !errors.Is(err, ErrRefused):
		s.Failed.Add(1)
	case out.Verdict == Committed:
		s.Commits.Add(1)
	case out.Verdict == Conflict:
		s.Conflicts.Add(1)
	default:
		s.Refused.Add(1)
	}
}
