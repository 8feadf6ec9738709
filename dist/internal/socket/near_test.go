// SPDX-License-Identifier: Apache-2.0

package socket

import "testing"

func TestLooksInVainBecomeRare(t *testing.T) {
	if alone || !canYield {
		t.Skip("nobody looks here")
	}
	looks := func(n *Spinner, waits int, found bool) (looked int) {
		for range waits {
			n.Armed = true
			if n.wanted() {
				looked++
				n.tried(found)
			}
		}
		return looked
	}
	var n Spinner
	if n.wanted() {
		t.Error("looked though nothing was written")
	}
	if got := looks(&n, 1000, true); got != 1000 {
		t.Errorf("%d looks of 1000 though each one finds something", got)
	}
	if got := looks(&n, 100_000, false); got > 40 {
		t.Errorf("%d looks in vain of 100000", got)
	}
	if got := looks(&n, 50_000, true); got < 40_000 {
		t.Errorf("%d looks of 50000 once they find something again", got)
	}
}

func TestALookEndsWithTheTime(t *testing.T) {
	var n Spinner
	tries := 0
	if n.look(func() bool { tries++; return false }) || tries == 0 || n.rest == 0 {
		t.Errorf("%d tries, %+v", tries, n)
	}
	if !n.look(func() bool { return true }) {
		t.Error("what is there was not found")
	}
}
