// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/measure"
)

// One moment a second for three hours: what is asked for is there, peaks too, and memory stays bounded.
func TestHistory(t *testing.T) {
	var r remembered
	now := time.Unix(1_000_000, 0)
	for i := range 3 * 3600 {
		now = now.Add(time.Second)
		m := moment{now, unknown}
		m.set(measure.Received, float64(i%2)*10)
		m.set(measure.Waiting, 1)
		if i == 3*3600-3000 { // fifty minutes ago
			m.set(measure.Waiting, 77)
		}
		r.add(m)
	}
	if most := 3 * int(fineTime/time.Second); cap(r.fine) > most || cap(r.coarse) > most {
		t.Errorf("%d and %d moments are remembered", cap(r.fine), cap(r.coarse))
	}
	of := func(h measure.History, what measure.Measure) []float64 {
		for _, s := range h.Series {
			if s.Measure == what {
				return s.Values
			}
		}
		return nil
	}
	short, long := r.last(now, 10*time.Minute, 120), r.last(now, 2*time.Hour, 120)
	for i, v := range of(short, measure.Received) {
		if v < 3 || v > 7 {
			t.Errorf("step %d of the last minutes: %v messages a second, want about 5", i, v)
		}
	}
	peaks := 0
	for _, v := range of(long, measure.Waiting) {
		if v == 77 {
			peaks++
		} else if v != 1 && v != -1 {
			t.Errorf("%v wait", v)
		}
	}
	if peaks != 1 || of(long, measure.Waiting)[60] != 1 {
		t.Errorf("the peak is there %d times: %v", peaks, of(long, measure.Waiting))
	}
	if v := of(long, measure.Heap)[100]; v >= 0 {
		t.Errorf("the heap was never measured, and is %v", v)
	}
}
