// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"reflect"
	"slices"
	"sync/atomic"
)

// objects are all values of one key in a bag. A list that others may hold is only ever longer by what lies behind its end,
// so they go on to see what they saw; whatever else changes makes a new list.
type objects[V any] struct {
	list []V
	// gone has the positions in list of values that have been removed, at most half of them. Like list, it is only
	// appended to.
	gone []int
	// index is a valueIndex[V], for a bag whose key has many values, or nil. It is there whenever gone is not empty. It
	// belongs to the newest list, and is guarded by the lock of its block.
	index interface{ isIndex() }
	// stored is contents.stored for the values of list, and nil if there are none. Like list, it is only appended to.
	stored *[]storedValue
}

// storedValue is an encoding that the value at an index was loaded from. A Bag has several for one value if they differ
// only in fields that this build does not know.
type storedValue struct {
	index int
	data  string
}

func (o objects[V]) allStored() []storedValue {
	if o.stored == nil {
		return nil
	}
	return *o.stored
}

func (o objects[V]) withStored(s storedValue) objects[V] {
	o.stored = new(append(o.allStored(), s))
	return o
}

func (o objects[V]) appended(v V) objects[V] {
	o.list = append(o.list, v)
	return o
}

// bagFew is up to how many values a bag looks for a double one by one.
const bagFew = 8

func (o objects[V]) size() int { return len(o.list) - len(o.gone) }

// compact returns the same values in a list without gone ones.
func (o objects[V]) compact() objects[V] {
	if len(o.gone) == 0 {
		return o
	}
	return o.dropped(slices.Sorted(slices.Values(o.gone)))
}

// dropped returns a new list without the values at the sorted positions, which include those that are gone.
func (o objects[V]) dropped(positions []int) objects[V] {
	rest := objects[V]{list: make([]V, 0, len(o.list)-len(positions))}
	next := 0
	for _, i := range positions {
		rest.list = append(rest.list, o.list[next:i]...)
		next = i + 1
	}
	rest.list = append(rest.list, o.list[next:]...)
	for _, s := range o.allStored() {
		if earlier, gone := slices.BinarySearch(positions, s.index); !gone {
			rest = rest.withStored(storedValue{s.index - earlier, s.data})
		}
	}
	return rest
}

func (o objects[V]) values() func(i int) any { //lint:any for a text
	list := o.compact().list
	return func(i int) any { return list[i] } //lint:any as above
}

func (objects[V]) of() reflect.Type { return reflect.TypeFor[V]() }

// bagHooks count the values of a bag, whose rows are keys.
type bagHooks[R any] struct {
	objects atomic.Int64
}

// sized is what the rows of a bag are.
type sized interface {
	size() int
	of() reflect.Type             // what the list is of
	values() (at func(i int) any) //lint:any for a text
}

// leaving is told of a row that is removed.
func (h *bagHooks[R]) leaving(r R, ok bool) {
	if ok {
		h.objects.Add(-int64(any(r).(sized).size()))
	}
}

// valueIndex has the position of each value of one key.
type valueIndex[V comparable] map[V]int

func (valueIndex[V]) isIndex() {}

// indexed returns o with an index if it has many values.
func indexed[V comparable](o objects[V]) objects[V] {
	if o.index != nil || len(o.list) <= bagFew {
		return o
	}
	index := make(valueIndex[V], len(o.list))
	for i, v := range o.list {
		index[v] = i
	}
	o.index = index
	return o
}

// placeOf is where v stands in o, -1 if nowhere.
func placeOf[V comparable](o objects[V], v V) int {
	index, ok := o.index.(valueIndex[V])
	if !ok {
		return slices.Index(o.list, v)
	}
	if i, found := index[v]; found {
		return i
	}
	return -1
}

// with adds a value at the end.
func with[V comparable](o objects[V], v V) objects[V] {
	o.list = append(o.list, v)
	if index, ok := o.index.(valueIndex[V]); ok {
		index[v] = len(o.list) - 1
	}
	return indexed(o)
}

// withoutPlace removes the value at a position. It copies the others only once half of the list is gone.
func withoutPlace[V comparable](o objects[V], i int) objects[V] {
	o = indexed(o)
	o.gone = append(o.gone, i)
	index, ok := o.index.(valueIndex[V])
	if !ok || len(o.gone) > len(o.list)/2 {
		return indexed(o.compact())
	}
	delete(index, o.list[i])
	return o
}

// without drops the values for which out is true. The next insert makes a new index.
func without[V any](o objects[V], out func(V) bool) (objects[V], int) {
	live := o.compact()
	var removed []int // first all of them, so that nothing has changed if out panics
	for i, v := range live.list {
		if out(v) {
			removed = append(removed, i)
		}
	}
	if len(removed) == 0 {
		return o, 0
	}
	return live.dropped(removed), len(removed)
}
