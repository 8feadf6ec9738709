// SPDX-License-Identifier: Apache-2.0

package host

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// logSize knows about how many bytes of a log lie behind an index, of what this process has appended.
type logSize struct {
	bytes uint64
	marks []sizeMark // by rising index, sizeStep bytes apart
}

// sizeMark is how many bytes there were with an entry.
type sizeMark struct{ index, bytes uint64 }

const sizeStep = 1 << 20

// grow notes an entry that is appended, perhaps over others.
func (s *logSize) grow(index uint64, n int) {
	for len(s.marks) > 0 && s.marks[len(s.marks)-1].index >= index {
		s.marks = s.marks[:len(s.marks)-1]
	}
	s.bytes += uint64(n)
	if k := len(s.marks); k == 0 || s.bytes-s.marks[k-1].bytes >= sizeStep {
		s.marks = append(s.marks, sizeMark{index, s.bytes})
	}
}

// before is the last index that has so many bytes behind it, as far as is known; 0: none has.
func (s *logSize) before(bytes uint64) (index uint64) {
	for _, m := range s.marks {
		if s.bytes-m.bytes < bytes {
			break
		}
		index = m.index
	}
	return index
}

// cut forgets the entries before an index.
func (s *logSize) cut(index uint64) {
	for len(s.marks) > 0 && s.marks[0].index < index {
		s.marks = s.marks[1:]
	}
}

// needed returns the lowest index from which a reachable replica will continue a log that is led here. A replica that
// is getting a snapshot continues from there, and would need another one if the log had been cut meanwhile.
func (c *Core) needed(r *replica) uint64 {
	least := r.applied.Index
	if !r.leading {
		return least
	}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		from := max(p.Match, p.PendingSnapshot)
		if p.State == tracker.StateProbe {
			from = p.Next - 1
		}
		if m, _ := r.conf.Member(id); c.Silent(m.Node) < patientTicks && from >= r.log.Start().Index {
			least = min(least, from)
		}
	})
	return least
}

// taken is up to where all replicas that are heard have a log that is led here: what they lack must not be cut,
// or they would need a snapshot for a few entries.
func (c *Core) taken(r *replica) uint64 {
	least := r.applied.Index
	if r.leading {
		r.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if m, _ := r.conf.Member(id); c.Silent(m.Node) < c.cfg.ElectionTicks {
				least = min(least, p.Match)
			}
		})
	}
	return least
}
