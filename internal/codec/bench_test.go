// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"strconv"
	"testing"
	"time"
)

// BenchmarkUnchangedTurn is what a turn pays to find that a state of 10,000 lines has not changed.
func BenchmarkUnchangedTurn(b *testing.B) {
	type stockLine struct {
		Name  string
		Count int
		At    time.Time
	}
	type stock struct {
		List []stockLine
		Map  map[string]stockLine
	}
	for _, name := range []string{"list", "map"} {
		s := &stock{Map: map[string]stockLine{}}
		for i := range 10_000 {
			if l := (stockLine{"item " + strconv.Itoa(i), i, time.Now()}); name == "list" {
				s.List = append(s.List, l)
			} else {
				s.Map["sku-"+strconv.Itoa(i)] = l
			}
		}
		b.Run(name, func(b *testing.B) {
			tr, err := new(disk).start(s, nil)
			for b.ReportAllocs(); b.Loop() && err == nil; {
				_, _, err = tr.Capture(unlimited, false)
			}
			if err != nil {
				b.Fatal(err)
			}
		})
	}
}
