// SPDX-License-Identifier: Apache-2.0

package alarms

import "testing"

func TestLowSpace(t *testing.T) {
	for _, c := range []struct {
		free, size uint64
		want       bool
	}{
		{900 << 20, 10 << 30, true},
		{50 << 20, 200 << 20, true},
		{2 << 30, 10 << 30, false},
		{50 << 30, 1 << 40, false},
		{0, 0, false},
	} {
		if list := LowSpace(c.free, c.size); (len(list) == 1 && list[0].Over) != c.want {
			t.Errorf("%+v: got %v", c, list)
		}
	}
}
