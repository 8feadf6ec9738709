// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"errors"
	"testing"
)

// TestNumbers: the low number rises over what is done with, and over nothing else.
func TestNumbers(t *testing.T) {
	var n Numbers
	a, _ := n.Begin()
	b, _ := n.Begin()
	low := func(want uint64) {
		t.Helper()
		seq, low := n.Begin()
		if n.end(seq); low != want {
			t.Errorf("the low number is %d, want %d", low, want)
		}
	}
	n.end(b)
	low(a) // the older one is still in use
	n.keep(a)
	n.end(a)
	low(a) // somebody may ask how it ended
	if !n.hold(a) || n.hold(b) {
		t.Error("who may be asked for, and who may not, are mixed up")
	}
	n.end(a)
	for range unknowns {
		seq, _ := n.Begin()
		n.keep(seq)
		n.end(seq)
	}
	if n.hold(a) {
		t.Error("the oldest of too many can still be asked for, and its outcome may be forgotten")
	}
	low(b + 3) // the oldest of too many is let go, and all that was done meanwhile
}

// TestOldOutcome: of a committed transaction that too many unknown ones have followed, nobody says "not committed".
func TestOldOutcome(t *testing.T) {
	var c Coordinator
	for range unknowns + 1 {
		seq, _ := c.Numbers.Begin()
		c.Numbers.keep(seq)
		c.Numbers.end(seq)
		c.Numbers.settle(seq, true)
	}
	if _, err := c.Outcome(t.Context(), ID{Seq: 0}); !errors.Is(err, ErrUnknown) {
		t.Errorf("the oldest: %v", err)
	}
	if committed, err := c.Outcome(t.Context(), ID{Seq: 1}); !committed || err != nil {
		t.Errorf("the next: %v, %v", committed, err)
	}
	if n := &c.Numbers; len(n.held) != 0 || len(n.settled) != unknowns {
		t.Errorf("%d are held, %d remembered", len(n.held), len(n.settled))
	}
}
