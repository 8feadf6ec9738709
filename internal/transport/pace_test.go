// SPDX-License-Identifier: Apache-2.0

package transport

import (
	"testing"
)

// Work that has lasted is tried again now and then.
func TestPace(t *testing.T) {
	var c Pace
	if c.Lasts() {
		t.Error("a Pace that knows nothing")
	}
	for range 2 {
		c.Lasted()
		for i := range paceRest {
			if !c.Lasts() {
				t.Fatal("forgotten after", i)
			}
		}
		if c.Lasts() {
			t.Error("it is never tried again")
		}
	}
}
