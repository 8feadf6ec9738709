// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// expected computes the values of a replica from all changes that its clock covers.
func expected(clock Clock, history []Change) map[string][]Dot {
	replaced := map[Dot]bool{}
	for _, c := range history {
		for _, d := range c.Replaces {
			replaced[d] = replaced[d] || clock.has(c.Dot)
		}
	}
	dots := map[string][]Dot{}
	for _, c := range history {
		if clock.has(c.Dot) && !replaced[c.Dot] && len(c.Data) > 0 {
			dots[c.Key] = append(dots[c.Key], c.Dot)
		}
	}
	for _, list := range dots {
		slices.SortFunc(list, func(a, b Dot) int { return int(a.Origin) - int(b.Origin) })
	}
	return dots
}

// Changes arrive late, twice or never, and old states are merged. The content always follows from the clock.
func TestContentFollowsFromClock(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		replicas := []*Map{New(1), New(2), New(3), New(4)}
		history := []Change{replicas[0].Put("0", []byte("first"))}
		states := []State{replicas[0].State()}
		for step := range 200 {
			m := replicas[r.IntN(len(replicas))]
			key := fmt.Sprint(r.IntN(3))
			switch r.IntN(8) {
			case 0:
				history = append(history, m.Put(key, fmt.Append(nil, step)))
			case 1:
				history = append(history, m.Put(key, nil))
			case 2:
				states = append(states, m.State())
			case 3:
				before := m.Get(key)
				changed := m.Merge(states[r.IntN(len(states))])
				if m.Get(key).Dot != before.Dot && !slices.Contains(changed, key) {
					t.Fatalf("seed %d, step %d: Merge did not report key %s", seed, step, key)
				}
			default:
				m.Apply(history[max(len(history)-1-r.IntN(6), 0)])
			}
			got, size := map[string][]Dot{}, 0
			for key, values := range m.values {
				size += len(key) + len(m.Get(key).Data)
				for _, v := range values {
					got[key] = append(got[key], v.Dot)
				}
			}
			if want := expected(m.clock, history); !reflect.DeepEqual(got, want) || size != m.Size() {
				t.Fatalf("seed %d, step %d: got %v, want %v; size %d, want %d", seed, step, got, want, m.Size(), size)
			}
		}
	}
}

func TestOneOfTwoConcurrentPutsIsOutranked(t *testing.T) {
	a, b := New(1), New(2)
	ofA, ofB := a.Put("k", []byte("a")), b.Put("k", []byte("b"))
	a.Apply(ofB)
	b.Apply(ofA)
	if a.Outranked(ofA) || !b.Outranked(ofB) || string(b.Get("k").Data) != "a" {
		t.Errorf("a has %v, b has %v", a.values, b.values)
	}
}

func TestEqualConcurrentPutsAreSentOnce(t *testing.T) {
	m := New(9)
	for origin, data := range []string{"same", "other", "same", "same"} {
		m.Apply(New(uint64(origin)).Put("k", []byte(data)))
	}
	state := m.State()
	state.Compact()
	size := 0
	for _, v := range state.Values["k"] {
		size += len(v.Data)
	}
	received := New(10)
	received.Merge(state)
	if size != len("same")+len("other") || !reflect.DeepEqual(received.values, m.values) {
		t.Errorf("%d bytes were sent, and %v became %v", size, m.values, received.values)
	}
}
