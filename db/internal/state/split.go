// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"

	"github.com/banyan-go/banyan/db/internal/disk"
)

// Splitter is a Machine whose groups can split. A split hands some of a group's keys to a new group with the same
// members, and raises Conf.Level of both.
type Splitter interface {
	// SplitOff returns the group that an entry with the given result has created, or 0.
	SplitOff(result any) uint64
	// SpansAt is Machine.Spans for a group at a level.
	SpansAt(group uint64, level uint8) []Span
	// Covers reports whether a group at a level still has the keys that a later split gives to the other group.
	Covers(group uint64, level uint8, other uint64) bool
}

// birthTerm is the term of the state that a split creates. Every elected leader has a higher one.
const birthTerm = 1

// Newborn reports whether a group's state is exactly as a split has created it.
func Newborn(at Applied, conf Conf) bool { return conf.Level > 0 && at.Term == birthTerm }

// Covers is Splitter.Covers. It is false for other machines.
func (s *Store) Covers(group uint64, level uint8, other uint64) bool {
	m, ok := s.machine.(Splitter)
	return ok && m.Covers(group, level, other)
}

func (s *Store) machineSpans(group uint64, level uint8) []Span {
	if m, ok := s.machine.(Splitter); ok {
		return m.SpansAt(group, level)
	}
	return s.machine.Spans(group)
}

// Split completes the last entry if its result is a split. It returns the new group, or 0, and the configuration of
// both groups. conf is the configuration before the entry.
func (e *Entries) Split(result any, conf Conf) (child uint64, next Conf, err error) {
	if m, ok := e.s.machine.(Splitter); ok {
		child = m.SplitOff(result)
	}
	if child == 0 {
		return 0, conf, nil
	}
	conf.Level++
	return child, conf, errors.Join(
		e.b.Set(disk.GroupKey(e.group, 'c'), conf.Encode(), nil),
		e.b.Set(disk.GroupKey(child, 'c'), conf.Encode(), nil),
		e.s.mark(e.b, child, Applied{e.at.Index, birthTerm}))
}
