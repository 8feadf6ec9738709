// SPDX-License-Identifier: Apache-2.0

package clone

import (
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"
)

// Plan knows how to copy the values of one type. It never changes once [Of] has returned it.
type Plan struct {
	typ   reflect.Type
	size  uintptr
	class class
	flat  bool // holds nothing that can be written: copying is assignment
	track bool // a pointer, slice, map or box that may reach itself: remembered while copying
	walks bool // something below is tracked, or an interface, so that Copy needs a *walk

	runsCode bool // something below that is not flat has Clone or a marshaler; interfaces are not looked into
	open     bool // it is an interface, or has one below

	replacesDecoding func() bool // see OfDecoded

	elem    *Plan   // of pointers, slices, arrays, maps
	key     *Plan   // of maps
	fields  []field // of structs
	pointer any     //lint:any of slices: a nil pointer to typ

	// Of structs: what Size must visit, and the part of that which Copy does not.
	sized, sizedFlat sizedParts

	boxes sync.Pool // of pointers to zero values of typ, for Value

	runs    []run // the memory of a flat value, as what the garbage collector has to be told of
	steps   []run // the memory of a struct that is not flat
	maps    *mapOps
	methods int // of interfaces
	// direct: an interface holds the value itself and no pointer to it.
	direct bool

	copy  func(w *walk, dst, src unsafe.Pointer) error
	extra func(w *walk, src unsafe.Pointer) int // bytes beyond size; nil for none
}

// field is one field of a struct.
type field struct {
	name string
	off  uintptr
	plan *Plan
}

// entry is what the cache holds: a plan, or why there is none.
type entry struct {
	plan *Plan
	err  error
}

var (
	cache   sync.Map   // reflect.Type to entry
	compile sync.Mutex // one compilation at a time, so that a type has one plan ever: walk compares plans by address

	recentPlans [256]atomic.Pointer[Plan] // finds most plans of cache without hashing an interface
)

// Of returns the plan for t, compiling it the first time. It returns a [*RefusedError] if t holds something that cannot
// be copied; both answers are remembered.
func Of(t reflect.Type) (*Plan, error) {
	id := (*words)(unsafe.Pointer(&t)).data // the address of what describes the type
	recent := &recentPlans[uint8(uint64(uintptr(id))*0x9e3779b97f4a7c15>>56)]
	if p := recent.Load(); p != nil && (*words)(unsafe.Pointer(&p.typ)).data == id {
		return p, nil
	}
	e, ok := cache.Load(t)
	if !ok {
		return build(t)
	}
	recent.Store(e.(entry).plan)
	return e.(entry).plan, e.(entry).err
}

// Flat reports whether a value holds nothing that can be written, so that it may be handed over as it is.
func (p *Plan) Flat() bool { return p.flat }

// Pointers reports whether the values contain pointers for the garbage collector, as strings do.
func (p *Plan) Pointers() bool { return hasPointers(p.typ) }

// Type returns the type that the plan copies.
func (p *Plan) Type() reflect.Type { return p.typ }

// Copy makes *dst a deep copy of *src, both of the plan's type. dst may be src: then what the value held is replaced by
// copies, in place. It fails with a [*RefusedError] when an interface holds something that cannot be copied, and with
// [ErrTooDeep]; *dst is then in parts unset or shared and must be dropped.
func (p *Plan) Copy(dst, src unsafe.Pointer) error {
	if !p.walks {
		return named(p.copy(nil, dst, src), p.typ)
	}
	w := walks.Get().(*walk)
	err := p.copy(w, dst, src)
	w.release()
	return named(err, p.typ)
}

// CopySized is Copy, and returns the Size of the copy without a second pass.
func (p *Plan) CopySized(dst, src unsafe.Pointer) (int, error) {
	w := walks.Get().(*walk)
	w.measures = true
	err := p.copy(w, dst, src)
	size := int(p.size) + w.size
	w.release()
	return size, named(err, p.typ)
}

// Value returns a deep copy of v, whose plan is p.
func Value[T any](p *Plan, v T) (T, error) {
	if p.flat {
		return v, nil
	}
	// The address that Copy takes has to be on the heap. A Clone method could keep it.
	if p.runsCode {
		copied := new(T)
		err := p.Copy(unsafe.Pointer(copied), unsafe.Pointer(new(v)))
		return *copied, err
	}
	box, ok := p.boxes.Get().(*T)
	if !ok {
		box = new(T)
	}
	*box = v
	err := p.Copy(unsafe.Pointer(box), unsafe.Pointer(box))
	var zero T
	v, *box = *box, zero
	p.boxes.Put(box)
	return v, err
}

// Size returns about how many bytes *src holds: its own and those behind strings, slices, maps and pointers. What an
// immutable type or a type with Clone keeps behind pointers is not seen. It costs one addition for flat types, a step per
// element for slices of strings, and a walk where there are pointers.
func (p *Plan) Size(src unsafe.Pointer) int {
	n := int(p.size)
	switch {
	case p.extra == nil:
	case !p.walks:
		n += p.extra(nil, src)
	default:
		w := walks.Get().(*walk)
		n += p.extra(w, src)
		w.release()
	}
	return n
}

// Any returns a deep copy of v by its dynamic type, or v itself when it holds nothing that can be written.
func Any(v any) (any, error) {
	if v == nil {
		return nil, nil
	}
	p, err := Of(reflect.TypeOf(v))
	if err != nil {
		return nil, err
	}
	if p.flat {
		return v, nil
	}
	v, _, err = p.boxed(v, false)
	return v, err
}

// CopyAny is CopySized for a value of the plan's type in an interface.
func (p *Plan) CopyAny(v any) (copied any, size int, err error) { return p.boxed(v, true) }

func (p *Plan) boxed(v any, measures bool) (copied any, size int, err error) {
	w := walks.Get().(*walk)
	w.measures, w.root = measures, v
	err = p.copyBox(w, unsafe.Pointer(&w.root), unsafe.Pointer(&w.root))
	copied, size = w.root, int(unsafe.Sizeof(v))+w.size
	w.release()
	if err != nil {
		return nil, 0, named(err, p.typ)
	}
	return copied, size, nil
}
