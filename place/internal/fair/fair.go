// SPDX-License-Identifier: Apache-2.0

package fair

import (
	"container/list"
	"iter"
	"slices"
)

// Lane names the values that leave a queue in order.
type Lane struct {
	Key    string
	Urgent bool // served before all lanes that are not
}

// Queue serves its lanes round-robin. The zero value is empty. It is not safe for concurrent use.
type Queue[T comparable] struct {
	lanes map[Lane]*list.Element // none is empty
	turns [2]list.List           // of *lane[T]: the urgent lanes, and the others
}

type lane[T comparable] struct {
	Lane
	values []T
}

func (q *Queue[T]) turnsOf(l Lane) *list.List {
	if l.Urgent {
		return &q.turns[0]
	}
	return &q.turns[1]
}

// Push appends v to a lane, and returns the length of that.
func (q *Queue[T]) Push(to Lane, v T) int {
	e := q.lanes[to]
	if e == nil {
		if q.lanes == nil {
			q.lanes = map[Lane]*list.Element{}
		}
		e = q.turnsOf(to).PushBack(&lane[T]{Lane: to})
		q.lanes[to] = e
	}
	l := e.Value.(*lane[T])
	l.values = append(l.values, v)
	return len(l.values)
}

// Pop removes the first value of the lane whose turn it is.
func (q *Queue[T]) Pop() (v T, ok bool) {
	for i := range q.turns {
		if e := q.turns[i].Front(); e != nil {
			return q.pop(e), true
		}
	}
	return v, false
}

// PopKey is Pop among the lanes of one key.
func (q *Queue[T]) PopKey(key string) (v T, ok bool) {
	for _, urgent := range []bool{true, false} {
		if e := q.lanes[Lane{key, urgent}]; e != nil {
			return q.pop(e), true
		}
	}
	return v, false
}

func (q *Queue[T]) pop(e *list.Element) (v T) {
	l := e.Value.(*lane[T])
	v, l.values[0] = l.values[0], v
	l.values = l.values[1:]
	if len(l.values) == 0 {
		q.drop(e)
	} else {
		q.turnsOf(l.Lane).MoveToBack(e)
	}
	return v
}

func (q *Queue[T]) drop(e *list.Element) {
	l := e.Value.(*lane[T])
	q.turnsOf(l.Lane).Remove(e)
	delete(q.lanes, l.Lane)
}

// Skip ends the turn of a lane.
func (q *Queue[T]) Skip(l Lane) {
	if e := q.lanes[l]; e != nil {
		q.turnsOf(l).MoveToBack(e)
	}
}

// Empty reports whether q has no value.
func (q *Queue[T]) Empty() bool { return len(q.lanes) == 0 }

// Lanes yields the lanes and their values in the order of their turns. Do not change q meanwhile.
func (q *Queue[T]) Lanes() iter.Seq2[Lane, []T] {
	return func(yield func(Lane, []T) bool) {
		for i := range q.turns {
			for e := q.turns[i].Front(); e != nil; e = e.Next() {
				if l := e.Value.(*lane[T]); !yield(l.Lane, l.values) {
					return
				}
			}
		}
	}
}

// Remove removes a value from a lane, and reports whether it was there.
func (q *Queue[T]) Remove(from Lane, v T) bool {
	e := q.lanes[from]
	if e == nil {
		return false
	}
	l := e.Value.(*lane[T])
	i := slices.Index(l.values, v)
	if i >= 0 {
		l.values = slices.Delete(l.values, i, i+1)
	}
	if len(l.values) == 0 {
		q.drop(e)
	}
	return i >= 0
}

// DeleteFunc removes the values of a lane for which del returns true.
func (q *Queue[T]) DeleteFunc(from Lane, del func(T) bool) {
	e := q.lanes[from]
	if e == nil {
		return
	}
	l := e.Value.(*lane[T])
	l.values = slices.DeleteFunc(l.values, del)
	if len(l.values) == 0 {
		q.drop(e)
	}
}
