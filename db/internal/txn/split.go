// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/banyan-go/banyan/db/internal/state"
)

// A split moves no rows, because their keys begin with their slots. It copies the marks, and what the group knows of
// sessions that have been sealed or have ended. Outcomes stay in the group that produced them. A group in which a
// transaction is prepared does not split, so there are no locks to move.
//
// Each transaction names the level that it assumes. If the group has another one, the transaction conflicts, and the
// outcome reports the actual level.

// LevelKey is the key of a group's level. It has the form of a row whose version is the level, and is absent at level
// 0.
func LevelKey(group uint64) []byte { return groupKey(group, letterLevel) }

// LevelOf reads the level of a group.
func LevelOf(r pebble.Reader, group uint64) (uint8, error) {
	if ClassOf(group) != Disk {
		return 0, nil
	}
	level, err := Version(r, LevelKey(group))
	return uint8(level), err
}

// Level returns the level that a conflict reports, if a wrong level was its cause.
func (o Outcome) Level() (group uint64, level uint8, ok bool) {
	if o.Verdict != Conflict || len(o.Key) != 10 || o.Key[0] != groupByte || o.Key[9] != letterLevel {
		return 0, 0, false
	}
	return GroupOf(o.Key), uint8(o.Version), true
}

// checkLevel returns a conflict if the entry assumes the wrong level, and otherwise Committed.
func checkLevel(r pebble.Reader, group uint64, e *Entry) (Outcome, error) {
	level, err := LevelOf(r, group)
	if err != nil || level != e.Level {
		return Outcome{Verdict: Conflict, Key: LevelKey(group), Version: uint64(level)}, err
	}
	return Outcome{Verdict: Committed}, nil
}

// split applies a KindSplit, which has the number of a hold. The hold stays if others are prepared, and otherwise ends.
func (s *step) split(hold Outcome) (Outcome, error) {
	if open, err := getOpen(s.r, s.group); err != nil || open.all > 1 {
		return hold, err
	}
	out, err := checkLevel(s.r, s.group, s.Entry)
	if err == nil {
		_, err = s.resolve(false)
	}
	if err != nil || out.Verdict != Committed {
		return out, err
	}
	if ClassOf(s.group) != Disk || s.Level >= MaxLevel {
		return Outcome{Verdict: Closed}, nil
	}
	cell, _ := birth(s.group)
	level := s.Level + 1
	child := groupAt(cell + cellsAt(level))
	isLow := func(key []byte) bool { return len(key) == len(lowKey(0, Session{})) }
	all := func([]byte) bool { return true }
	return Outcome{Verdict: Committed, Version: s.index, Child: child}, errors.Join(
		s.copyTo(child, letterTombstone, all),
		s.copyTo(child, letterMark, all),
		s.copyTo(child, letterSession, isLow),
		s.w.Set(LevelKey(s.group), MarkRow(uint64(level)), nil),
		s.w.Set(LevelKey(child), MarkRow(uint64(level)), nil))
}

// copyTo gives another group those of this group's keys under a letter that pick accepts.
func (s *step) copyTo(group uint64, letter byte, pick func(key []byte) bool) error {
	from := groupKey(s.group, letter)
	it, err := s.r.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: After(from)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		if pick(it.Key()) {
			key := bytes.Clone(it.Key())
			binary.BigEndian.PutUint64(key[1:], group)
			err = errors.Join(err, s.w.Set(key, it.Value(), nil))
		}
	}
	return errors.Join(err, it.Error(), it.Close())
}

// SplitOff implements state.Splitter.
func (Machine) SplitOff(result any) uint64 {
	out, _ := result.(Outcome)
	return out.Child
}

// SpansAt implements state.Splitter.
func (Machine) SpansAt(group uint64, level uint8) []state.Span {
	own := binary.BigEndian.AppendUint64([]byte{groupByte}, group)
	return []state.Span{slotSpan(rowByte, group, level), slotSpan(lockByte, group, level), {From: own, To: After(own)}}
}

// Covers implements state.Splitter.
func (Machine) Covers(group uint64, level uint8, other uint64) bool {
	if !isSplitOff(other) || group == other {
		return false
	}
	from, to := SlotsAt(group, level)
	first, _ := SlotsOf(other)
	return from <= first && first <= to
}
