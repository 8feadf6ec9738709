// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/banyan-go/banyan/internal/coldsort"
)

const (
	// A scan is wasteful if it skips minSkipped entries, and skippedPerMove for each seek or step of its caller.
	minSkipped     = 1024
	skippedPerMove = 4
	// maxJoinedBytes is how much data one compaction may cover to spare another, with its flush.
	maxJoinedBytes = 64 << 20
)

// Scan describes a read of several spans with one iterator.
type Scan struct {
	Spans    []Span // in order; at least one
	Rows     int    // the most that were read of one span
	Backward bool
}

func (s Scan) bounds() Span { return Span{s.Spans[0].From, s.Spans[len(s.Spans)-1].To} }

// Wasteful reports whether an iterator has skipped far more entries than it has returned since its last ResetStats.
func Wasteful(it *pebble.Iterator) bool {
	moves, skipped := effort(it)
	return skipped >= max(minSkipped, skippedPerMove*moves)
}

func effort(it *pebble.Iterator) (moves, skipped int) {
	const own = pebble.InterfaceCall
	s := it.Stats()
	moves = s.ForwardSeekCount[own] + s.ReverseSeekCount[own] + s.ForwardStepCount[own] + s.ReverseStepCount[own]
	return moves, int(s.InternalStats.PointCount) - moves
}

// crossed is a span in which an iterator has skipped entries.
type crossed struct {
	Span
	skipped int
}

// repeat runs the scan again, and returns where it skips entries, or nil if it is not wasteful or fails.
func (s Scan) repeat(r pebble.Reader) (list []crossed) {
	bounds := s.bounds()
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: bounds.From, UpperBound: bounds.To})
	if err != nil {
		return nil
	}
	defer it.Close()
	counted := 0
	record := func(from, to []byte) {
		_, skipped := effort(it)
		if skipped > counted {
			// The zero byte includes the old versions of to, and keeps the span from being empty.
			list = append(list, crossed{Span{from, slices.Concat(to, []byte{0})}, skipped - counted})
		}
		counted = skipped
	}
	var reached []byte
	for _, span := range s.Spans {
		if bytes.Compare(span.To, reached) <= 0 { // the last move has found it empty
			continue
		}
		found := it.SeekGE(span.From) && span.has(it.Key()) // a backward scan begins with this, too
		if found && !s.Backward {
			s.step(it, span, it.Next)
		}
		reached = keyOr(it, bounds.To)
		record(span.From, reached)
		if found && s.Backward {
			it.SeekLT(span.To)
			s.step(it, span, it.Prev)
			record(keyOr(it, bounds.From), span.To)
		}
	}
	if it.Error() != nil || !Wasteful(it) {
		return nil
	}
	return list
}

func (s Scan) step(it *pebble.Iterator, span Span, move func() bool) {
	for n := 0; n < s.Rows && it.Valid() && span.has(it.Key()); n++ {
		move()
	}
}

func keyOr(it *pebble.Iterator, bound []byte) []byte {
	if !it.Valid() {
		return bound
	}
	return bytes.Clone(it.Key())
}

// joinNeighbors joins spans that overlap or are likely to share sstables, so that those are rewritten once.
func (s *Store) joinNeighbors(spans []crossed) (joined []crossed) {
	coldsort.Sort(spans, func(a, b crossed) int { return bytes.Compare(a.From, b.From) })
	for _, c := range spans {
		if len(joined) == 0 || !s.neighbors(joined[len(joined)-1].Span, c.Span) {
			joined = append(joined, c)
			continue
		}
		last := &joined[len(joined)-1]
		last.skipped += c.skipped
		if bytes.Compare(c.To, last.To) > 0 {
			last.To = c.To
		}
	}
	return joined
}

func (s *Store) neighbors(first, second Span) bool {
	if first.meets(second) {
		return true
	}
	size, err := s.db.EstimateDiskUsage(first.From, second.To)
	return err == nil && size <= maxJoinedBytes
}
