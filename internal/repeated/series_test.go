// SPDX-License-Identifier: Apache-2.0

package repeated

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSeries(t *testing.T) {
	var s Series
	now := time.Unix(0, 0)
	var said []int
	for i := range 1200 { // for two hours
		if n, say := s.Count(fmt.Sprintf("no row %d", i), now); say {
			said = append(said, n)
		}
		now = now.Add(6 * time.Second)
	}
	if want := []int{1, 2, 3, 4, 5, 8, 16, 32, 64, 128, 228, 256, 356, 456, 512, 612, 712, 812, 912, 1012, 1024, 1124}; !slices.Equal(said, want) {
		t.Errorf("%v, want %v", said, want)
	}
	for _, step := range []struct {
		text  string
		after time.Duration
		times int
	}{{"no table", 0, 1}, {"no row 1", 0, 1201}, {"no table", 0, 2}, {"no row 2", 2 * time.Hour, 1}} {
		now = now.Add(step.after)
		if n, say := s.Count(step.text, now); n != step.times || say != (n <= atFirst) {
			t.Errorf("%s: %d, %v", step.text, n, say)
		}
	}
}

func TestDifferentTextsAreRateLimited(t *testing.T) {
	for _, texts := range []int{2, 1000} {
		var s Series
		said := 0
		for i := range 10_000 {
			if _, say := s.Count(strings.Repeat("x", i%texts), time.Unix(0, 0)); say {
				said++
			}
		}
		if said > 200 {
			t.Errorf("%d texts were logged %d times", texts, said)
		}
	}
}
