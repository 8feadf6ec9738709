// SPDX-License-Identifier: Apache-2.0

package banyan

// Go compiles a generic function again for each message type, in each package that uses it. The typed API therefore
// only packs its message into a parcel and unpacks the reply. Everything in between works on parcels and is compiled
// once. Keep logic out of generic functions.

import (
	"reflect"
	"unsafe"
)

// parcel holds one value of a type that a payload describes. The zero parcel holds the zero value of any type.
type parcel struct {
	box    unsafe.Pointer // the value on the heap, or nil if it is inline
	inline inlineWords
}

// inlineWords is a struct because Go does not pass arrays in registers.
type inlineWords struct{ low, high uint64 }

// pack makes a shallow copy of v.
func pack[T any](pl *payload, v T) parcel {
	var words inlineWords
	if unsafe.Sizeof(v) <= unsafe.Sizeof(words) && pl.inline { // the compiler drops the branch for larger types
		*(*T)(unsafe.Pointer(&words)) = v
		// Word by word: the CPU stalls if a load is wider than the store before it.
		return parcel{inline: inlineWords{words.low, words.high}}
	}
	box := new(T)
	*box = v
	return parcel{box: unsafe.Pointer(box)}
}

func unpack[T any](p parcel) (v T) {
	if p.box != nil {
		return *(*T)(p.box)
	}
	if unsafe.Sizeof(v) <= unsafe.Sizeof(p.inline) {
		return *(*T)(unsafe.Pointer(&p.inline))
	}
	return v
}

// parcel returns the cast, query or reply in e.
func (e *envelope) parcel() parcel {
	return parcel{e.ptr, inlineWords{e.word[0], e.word[1]}}
}

// ownership says whether a parcel is used again after it has been put into an envelope.
type ownership bool

const (
	consumed ownership = false // the envelope may take its box, which saves an allocation
	borrowed ownership = true
)

// put stores a message in e. It copies whatever the sender could still change.
func (e *envelope) put(pl *payload, p parcel, o ownership) error {
	if p.box == nil {
		e.word[0], e.word[1] = p.inline.low, p.inline.high
		return nil
	}
	return e.putBox(pl, p.box, o)
}

func (e *envelope) putBox(pl *payload, source unsafe.Pointer, o ownership) error {
	box, size := source, pl.size
	if !pl.flat {
		if o == borrowed {
			box = pl.allocate()
		}
		var err error
		size, err = pl.plan.CopySized(box, source)
		if err != nil {
			return cloneFailed(err)
		}
	} else if pl.refers {
		size = pl.plan.Size(box)
	}
	e.ptr, e.size = box, uint32(min(size, 1<<31))
	return nil
}

func (pl *payload) allocate() unsafe.Pointer { return reflect.New(pl.typ).UnsafePointer() }

// onHeap returns the address of the value in p, or of a copy if it is inline.
func (pl *payload) onHeap(p parcel) unsafe.Pointer {
	switch {
	case p.box != nil:
		return p.box
	case pl.inline && pl.size > 0:
		return unsafe.Pointer(new(p.inline))
	}
	return pl.allocate()
}

// value returns a shallow copy of the value in p.
func (pl *payload) value(p parcel) any {
	if pl.flat && !pl.direct && pl.zero != nil {
		return withData(pl.zero, pl.onHeap(p)) // nothing writes to the box of a flat value
	}
	return reflect.ValueOf(pl.pointer(pl.onHeap(p))).Elem().Interface()
}

// pointer is reflect.NewAt(pl.typ, at).Interface(), without the search for the pointer type.
func (pl *payload) pointer(at unsafe.Pointer) any { return withData(pl.nilPointer, at) }

// pointerIn returns a pointer to the value in e.
func (pl *payload) pointerIn(e *envelope) any {
	if e.ptr == nil {
		return pl.pointer(unsafe.Pointer(&e.word))
	}
	return pl.pointer(e.ptr)
}

// address is the inverse of pointer. It returns nil if v has another type.
func (pl *payload) address(v any) unsafe.Pointer {
	if reflect.TypeOf(v) != reflect.TypeOf(pl.nilPointer) {
		return nil
	}
	return dataOf(v)
}

// dataOf returns the data word of an interface.
func dataOf(v any) unsafe.Pointer { return (*[2]unsafe.Pointer)(unsafe.Pointer(&v))[1] }

// withData returns an interface with the type of v and another data word.
func withData(v any, data unsafe.Pointer) any {
	words := [2]unsafe.Pointer{*(*unsafe.Pointer)(unsafe.Pointer(&v)), data}
	return *(*any)(unsafe.Pointer(&words))
}
