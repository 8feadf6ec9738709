// SPDX-License-Identifier: Apache-2.0

package fair

import "testing"

func TestLanesTakeTurns(t *testing.T) {
	var q Queue[rune]
	for key, values := range []string{"abcx", "12", "y", "+-"} {
		for _, v := range values {
			q.Push(Lane{string(rune('0' + key)), values == "+-"}, v)
		}
	}
	q.DeleteFunc(Lane{Key: "0"}, func(v rune) bool { return v == 'x' })
	q.DeleteFunc(Lane{Key: "2"}, func(v rune) bool { return v == 'y' })
	first, _ := q.PopKey("0")
	got := string(first)
	for v, ok := q.Pop(); ok; v, ok = q.Pop() {
		got += string(v)
	}
	if want := "a+-1b2c"; got != want || !q.Empty() {
		t.Errorf("got %q, want %q", got, want)
	}
}
