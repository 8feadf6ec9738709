// SPDX-License-Identifier: Apache-2.0

package bubble

import (
	"testing"
	"testing/synctest"
)

// Go does not promise the behavior that Inside relies on.
func TestInside(t *testing.T) {
	if Inside() {
		t.Error("Inside is true in real time")
	}
	synctest.Test(t, func(t *testing.T) {
		if !Inside() {
			t.Error("Inside is false in a bubble")
		}
	})
}
