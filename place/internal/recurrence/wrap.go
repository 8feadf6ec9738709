// SPDX-License-Identifier: Apache-2.0

package recurrence

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// cycle is the values of a field.
type cycle struct {
	min, max int
	names    []string // of min, min+1 and so on
}

// cycles has the five fields in order. Sunday is both 0 and 7, so a step across it counts it twice.
var cycles = [...]cycle{
	{min: 0, max: 59},
	{min: 0, max: 23},
	{min: 1, max: 31},
	{min: 1, max: 12, names: strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")},
	{min: 0, max: 7, names: strings.Fields("sun mon tue wed thu fri sat")},
}

// cutWrapping removes the ranges that wrap around, such as "22-2" or "FRI-MON/2", from an expression that begins with a
// zone. It returns their values as a bit set for each field. Their meaning is part of the stored format, and differs
// among versions of the library.
func cutWrapping(expression string) (rest string, values [len(cycles)]uint64) {
	zone, schedule, _ := strings.Cut(expression, " ")
	fields := strings.Fields(schedule)
	if len(fields) != len(cycles) {
		return expression, values
	}
	for i, c := range cycles {
		var kept []string
		for item := range strings.SplitSeq(fields[i], ",") {
			if bits, ok := c.wrapping(item); ok {
				values[i] |= bits
			} else {
				kept = append(kept, item)
			}
		}
		fields[i] = cmp.Or(strings.Join(kept, ","), ",") // the library reads a comma as an empty list
	}
	return zone + " " + strings.Join(fields, " "), values
}

// wrapping returns the values of a valid range whose start is after its end. The start may exceed the maximum, as in
// the hours "24-6", and the end may be below the minimum, as in the days "25-0".
func (c cycle) wrapping(item string) (bits uint64, ok bool) {
	span, stepText, hasStep := strings.Cut(item, "/")
	startText, endText, hasEnd := strings.Cut(span, "-")
	start, end, step := c.value(startText), c.max, 1
	if hasEnd {
		end = c.value(endText)
	}
	if hasStep {
		step = cycle{}.value(stepText)
	}
	if !hasEnd && !hasStep || end < 0 || end > c.max || start <= end {
		return 0, false
	}
	size := c.max - c.min + 1
	count := end + size - start + 1
	if step < 1 || step > 1 && count >= 0 && step >= count {
		return 0, false
	}
	for n := 0; n < count; n += step {
		bits |= 1 << (c.min + (start+n-c.min)%size)
	}
	return bits, true
}

// value returns the value of a number or a name. It is negative if the text is invalid.
func (c cycle) value(text string) int {
	if i := slices.Index(c.names, strings.ToLower(text)); i >= 0 {
		return c.min + i
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return -1
	}
	return n
}
