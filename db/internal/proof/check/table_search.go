// SPDX-License-Identifier: Apache-2.0

package check

// The lists show the order of their writes, but a query does not say which version of a row it has left out. So the
// history of a table is searched for an order, as in Lowe's just-in-time linearization:
//
//   - The search goes through the calls and returns, and keeps each world that explains the history so far.
//   - A transaction that changes nothing takes effect as soon as it fits a world, which rules out no other order.
//   - The others take effect only when a return needs them to, and then in each possible order.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// TableTxn is a transaction on a table, as its client saw it.
type TableTxn struct {
	Client       string
	Call, Return int64 // no call is at the time of a return; Return does not count if the outcome is Unknown
	Outcome      Outcome
	RolledBack   bool // its own function has failed: its results count, and its writes do not
	Steps        []Step
}

func (t *TableTxn) changes() bool {
	return !t.RolledBack && slices.ContainsFunc(t.Steps, func(s Step) bool {
		w, ok := s.(*Write)
		return ok && !w.Refused
	})
}

// replay returns the table after the transaction, or the first step that does not fit, as it should be.
func (t *TableTxn) replay(before table) (after table, want Step) {
	for _, s := range t.Steps {
		if want := s.replay(&before); want != nil {
			return after, want
		}
	}
	return before, nil
}

// String implements fmt.Stringer.
func (t *TableTxn) String() string {
	outcome := [...]string{"committed", "aborted", "unknown"}[t.Outcome]
	if t.RolledBack {
		outcome = "rolled back"
	}
	return fmt.Sprintf("%s, %d to %d, %s: %v", t.Client, t.Call, t.Return, outcome, t.Steps)
}

const (
	// maxOpen bounds the transactions that have been called and have not returned.
	maxOpen = 512
	// maxWorlds bounds the work for one return.
	maxWorlds = 1 << 18
)

// world is a state of the table, and the open transactions that have taken effect in it.
type world struct {
	table table
	done  [maxOpen / 64]uint64 // by slot
}

func (w *world) has(slot int) bool { return w.done[slot/64]&(1<<(slot%64)) != 0 }
func (w *world) flip(slot int)     { w.done[slot/64] ^= 1 << (slot % 64) }

type tableSearch struct {
	open   []*TableTxn // by slot; nil for a free one
	worlds map[world]bool
}

// Table returns an error unless a history of a table that begins with the given rows is strictly serializable. That
// includes the results of all queries, and each refusal or acceptance of a unique value.
func Table(initial []Row, history []TableTxn) error {
	var first world
	for i, r := range initial {
		first.table[r.Key] = &initial[i]
	}
	s := tableSearch{worlds: map[world]bool{first: true}}
	for _, e := range tableEvents(history) {
		step := s.call
		if e.returns {
			step = s.finish
		}
		if err := step(e.txn); err != nil {
			return err
		}
	}
	return nil
}

type tableEvent struct {
	at      int64
	txn     *TableTxn
	returns bool
}

func tableEvents(history []TableTxn) (events []tableEvent) {
	for i := range history {
		t := &history[i]
		switch {
		case t.Outcome == Committed:
			events = append(events, tableEvent{t.Call, t, false}, tableEvent{t.Return, t, true})
		case t.Outcome == Unknown && t.changes():
			events = append(events, tableEvent{t.Call, t, false})
		}
	}
	slices.SortFunc(events, func(a, b tableEvent) int { return cmp.Compare(a.at, b.at) })
	return events
}

func (s *tableSearch) call(t *TableTxn) error {
	slot := slices.Index(s.open, nil)
	if slot < 0 {
		slot, s.open = len(s.open), append(s.open, nil)
	}
	if slot == maxOpen {
		return fmt.Errorf("check a table: more than %d transactions are open: use fewer clients", maxOpen)
	}
	s.open[slot] = t
	next := map[world]bool{}
	for w := range s.worlds {
		s.observe(&w, slot)
		next[w] = true
	}
	s.worlds = next
	return nil
}

// observe lets an open transaction take effect if it changes nothing, and fits.
func (s *tableSearch) observe(w *world, slot int) {
	t := s.open[slot]
	if t == nil || w.has(slot) || t.changes() {
		return
	}
	if _, want := t.replay(w.table); want == nil {
		w.flip(slot)
	}
}

// finish keeps the worlds in which a transaction has taken effect, or can do so now.
func (s *tableSearch) finish(t *TableTxn) error {
	slot := slices.Index(s.open, t)
	next, seen := map[world]bool{}, maps.Clone(s.worlds)
	for queue := slices.Collect(maps.Keys(s.worlds)); len(queue) > 0; queue = queue[1:] {
		w := queue[0]
		if w.has(slot) {
			w.flip(slot)
			next[w] = true
			continue
		}
		for _, later := range s.successors(w) {
			if !seen[later] {
				seen[later], queue = true, append(queue, later)
			}
		}
		if len(seen) > maxWorlds {
			return fmt.Errorf("check a table: more than %d orders before %v: use fewer clients", maxWorlds, t)
		}
	}
	if len(next) == 0 {
		return s.explain(t)
	}
	s.open[slot], s.worlds = nil, next
	s.prune()
	return nil
}

// successors returns the worlds in which one more writer has taken effect.
func (s *tableSearch) successors(w world) (list []world) {
	for slot, t := range s.open {
		if t == nil || w.has(slot) || !t.changes() {
			continue
		}
		after, want := t.replay(w.table)
		if want != nil {
			continue
		}
		later := world{after, w.done}
		later.flip(slot)
		for other := range s.open {
			s.observe(&later, other)
		}
		list = append(list, later)
	}
	return list
}

// prune drops a world if another is the same without a transaction of unknown outcome, which never has to take effect.
func (s *tableSearch) prune() {
	for slot, t := range s.open {
		if t == nil || t.Outcome != Unknown {
			continue
		}
		maps.DeleteFunc(s.worlds, func(w world, _ bool) bool {
			if !w.has(slot) {
				return false
			}
			w.flip(slot)
			return s.worlds[w]
		})
	}
}

func (s *tableSearch) explain(t *TableTxn) error {
	var b strings.Builder
	for w := range s.worlds {
		_, want := t.replay(w.table)
		fmt.Fprintf(&b, "\n\tin one of %d possible states: %v\n\twhich has the rows %v",
			len(s.worlds), want, w.table.query(Scan()))
		break
	}
	for _, other := range s.open {
		if other != nil && other != t && other.changes() {
			fmt.Fprintf(&b, "\n\tconcurrent: %v", other)
		}
	}
	return fmt.Errorf("no serial order explains %v%s", t, b.String())
}
