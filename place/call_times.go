// SPDX-License-Identifier: Apache-2.0

package place

import (
	"reflect"
	"slices"
	"time"
)

// Times are not compared between runs. Within a run, the retry of a call may have a later time.Now, while a message for
// another date is another call. The first differs by no more than the time that has passed.

// sameButForClock reports whether two results of timesIn differ only as much as a clock does in elapsed.
func sameButForClock(first, later []time.Time, elapsed time.Duration) bool {
	const rounding = time.Second
	return slices.EqualFunc(first, later, func(a, b time.Time) bool { return b.Sub(a).Abs() <= elapsed+rounding })
}

// timesIn returns the times in the exported fields of a message, in order of time.
func timesIn(message reflect.Value) []time.Time {
	var times []time.Time
	budget := 1 << 12 // of values; the rest of a large message is not looked at
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		budget--
		if budget < 0 || !v.IsValid() || !v.CanInterface() {
			return
		}
		switch v.Kind() {
		case reflect.Struct:
			if t, ok := reflect.TypeAssert[time.Time](v); ok {
				times = append(times, t)
				return
			}
			for i := range v.NumField() {
				walk(v.Field(i))
			}
		case reflect.Pointer, reflect.Interface:
			walk(v.Elem())
		case reflect.Slice, reflect.Array:
			for i := 0; i < v.Len() && budget > 0 && v.Type().Elem().Kind() != reflect.Uint8; i++ {
				walk(v.Index(i))
			}
		case reflect.Map:
			for entries := v.MapRange(); budget > 0 && entries.Next(); {
				walk(entries.Value())
			}
		}
	}
	walk(message)
	if budget <= 0 { // which part of a map was seen is random
		return nil
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}
