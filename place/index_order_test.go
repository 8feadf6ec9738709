// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"math"
	"testing"
)

func checkOrder[V cmp.Ordered](t *testing.T, rising ...V) {
	t.Helper()
	for i, v := range rising {
		if back := decodeOrdered[V](encodeOrdered(v)); back != v {
			t.Errorf("%v reads back as %v", v, back)
		}
		if i > 0 && encodeOrdered(rising[i-1]) >= encodeOrdered(v) {
			t.Errorf("%v is not after %v", v, rising[i-1])
		}
	}
}

func TestIndexValuesKeepTheirOrder(t *testing.T) {
	checkOrder[int64](t, math.MinInt64, -256, -1, 0, 1, 255, 256, math.MaxInt64)
	checkOrder[int8](t, -128, 0, 127)
	checkOrder[uint64](t, 0, 1, 1<<63, math.MaxUint64)
	checkOrder(t, math.Inf(-1), -2.5, -math.SmallestNonzeroFloat64, 0, 0.1, math.MaxFloat64, math.Inf(1))
	checkOrder[float32](t, -1.5, 0, 0.1)
	checkOrder(t, "", "\x00", "a", "a\x00", "ab", "é", "\xff")
	if encodeOrdered(math.Copysign(0, -1)) != encodeOrdered(0.0) {
		t.Error("-0 is not 0")
	}
	if got := encodeOrdered(-2); got != "\x7f\xff\xff\xff\xff\xff\xff\xfe" {
		t.Errorf("the stored form has changed: %q", got)
	}
}
