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
	// index is a *valueIndex[V], for a bag whose key has many values; nil for few, and in a duplicate bag. Only writers use
	// it, under the lock of the newest list's block.
	index interface{ remove(v V) (useful bool) }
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

func (o objects[V]) size() int { return len(o.list) }

func (o objects[V]) at(i int) any { return o.list[i] }

func (objects[V]) of() reflect.Type { return reflect.TypeFor[V]() }

// bagHooks count the values of a bag, whose rows are keys.
type bagHooks[R any] struct {
	objects atomic.Int64
}

// sized is what the rows of a bag are.
type sized interface {
	size() int
	of() reflect.Type // what the list is of
	at(i int) any
}

// leaving is told of a row that is removed.
func (h *bagHooks[R]) leaving(r R, ok bool) {
	if ok {
		h.objects.Add(-int64(any(r).(sized).size()))
	}
}

// valueIndex has the values of one key.
type valueIndex[V comparable] struct {
	// places has the position at which each value was added. Removals make it stale.
	places map[V]int
	peak   int // of len(places); a map does not shrink
}

func (x *valueIndex[V]) add(v V, place int) {
	x.places[v] = place
	x.peak = max(x.peak, len(x.places))
}

func (x *valueIndex[V]) remove(v V) (useful bool) {
	delete(x.places, v)
	return v == v && len(x.places) > max(bagFew, x.peak/4) // a NaN cannot be deleted
}

func contains[V comparable](o objects[V], v V) bool {
	if x, ok := o.index.(*valueIndex[V]); ok {
		_, found := x.places[v]
		return found
	}
	return slices.Contains(o.list, v)
}

// placeOf is where v stands in o, -1 if nowhere.
func placeOf[V comparable](o objects[V], v V) int {
	if x, ok := o.index.(*valueIndex[V]); ok {
		i, found := x.places[v]
		if !found {
			return -1
		}
		if i < len(o.list) && o.list[i] == v {
			return i
		}
	}
	return slices.Index(o.list, v)
}

// with adds a value at the end.
func with[V comparable](o objects[V], v V) objects[V] {
	o.list = append(o.list, v)
	switch x, ok := o.index.(*valueIndex[V]); {
	case ok:
		x.add(v, len(o.list)-1)
	case len(o.list) > bagFew:
		x = &valueIndex[V]{places: make(map[V]int, 2*len(o.list))}
		for i, v := range o.list {
			x.add(v, i)
		}
		o.index = x
	}
	return o
}

// without drops the values for which out is true.
func without[V any](o objects[V], out func(V) bool) (objects[V], int) {
	var removed []int // first all of them, so that nothing has changed if out panics
	for i, v := range o.list {
		if out(v) {
			removed = append(removed, i)
		}
	}
	if len(removed) == 0 {
		return o, 0
	}
	rest := objects[V]{list: make([]V, 0, len(o.list)-len(removed)+1), index: o.index} // the next value fits too
	next := 0
	for _, i := range removed {
		rest.list = append(rest.list, o.list[next:i]...)
		next = i + 1
		if rest.index != nil && !rest.index.remove(o.list[i]) {
			rest.index = nil
		}
	}
	rest.list = append(rest.list, o.list[next:]...)
	for _, s := range o.allStored() {
		if earlier, gone := slices.BinarySearch(removed, s.index); !gone {
			rest = rest.withStored(storedValue{s.index - earlier, s.data})
		}
	}
	return rest, len(o.list) - len(rest.list)
}
