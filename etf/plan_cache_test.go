// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"reflect"
	"runtime"
	"testing"
)

// arrayLength makes the types of each run of the test new ones.
var arrayLength int

// The cache of plans is not copied for each new type: with so many that would take 40 kB a type, and more.
func TestNewTypesDoNotCopyTheCache(t *testing.T) {
	const types = 3000
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range types {
		arrayLength++
		if _, err := planFor(reflect.ArrayOf(arrayLength, reflect.TypeFor[[0]bool]())); err != nil {
			t.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / types; each > 8<<10 {
		t.Errorf("a new type takes %d bytes", each)
	}
}
