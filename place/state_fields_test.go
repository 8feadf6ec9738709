// SPDX-License-Identifier: Apache-2.0

package place

import (
	"reflect"
	"testing"
)

// TestWrittenAlike: what has a map anywhere may be written in another order each time.
func TestWrittenAlike(t *testing.T) {
	type tree struct{ Left, Right *tree }
	for _, c := range []struct {
		state any
		want  bool
	}{
		{&struct {
			N    int
			Text []string
			At   [2]struct{ X *float64 }
			own  map[int]int
		}{}, true},
		{&struct{ M map[int]int }{}, false},
		{&struct{ List []struct{ M map[int]int } }{}, false},
		{&struct{ Any any }{}, false}, //lint:any a state may have it
		{&tree{}, false},
		{5, false},
	} {
		if got := writtenAlike(reflect.TypeOf(c.state)); got != c.want {
			t.Errorf("%T: %v", c.state, got)
		}
	}
}
