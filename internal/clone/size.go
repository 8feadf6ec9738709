// SPDX-License-Identifier: Apache-2.0

package clone

import (
	"reflect"
	"unsafe"
)

// mapOverhead is what a map takes besides its entries, about.
const mapOverhead = 48

// flatExtra counts the strings of a flat value. Immutable types count as their own size: what they share is nobody's.
func (p *Plan) flatExtra() func(*walk, unsafe.Pointer) int {
	switch p.class {
	case structure:
		if holdsStrings(p) {
			return p.sized.extra
		}
	case array:
		if holdsStrings(p) {
			return p.extraArray
		}
	case flat:
		if p.typ.Kind() == reflect.String {
			return func(_ *walk, src unsafe.Pointer) int { return len(*(*string)(src)) }
		}
	}
	return nil
}

// holdsStrings is asked before all plans are linked, so it may not look at extra.
func holdsStrings(p *Plan) bool {
	switch p.class {
	case structure:
		for _, f := range p.fields {
			if holdsStrings(f.plan) {
				return true
			}
		}
		return false
	case array:
		return p.elem != nil && holdsStrings(p.elem)
	}
	return p.typ.Kind() == reflect.String
}

// sizedParts lists the parts of a struct that may refer to more memory. Nested structs are flattened, so that measuring
// a message takes one loop and no call for each string.
type sizedParts struct {
	stringOffsets []uintptr
	fields        []field
}

func (s *sizedParts) add(f field) {
	switch q := f.plan; {
	case q.class == structure:
		for _, nested := range q.fields {
			nested.off += f.off
			s.add(nested)
		}
	case q.class == flat && q.typ.Kind() == reflect.String:
		s.stringOffsets = append(s.stringOffsets, f.off)
	case !q.flat || holdsStrings(q):
		s.fields = append(s.fields, f)
	}
}

func (s *sizedParts) extra(w *walk, src unsafe.Pointer) (n int) {
	for _, offset := range s.stringOffsets {
		n += len(*(*string)(unsafe.Add(src, offset)))
	}
	for i := range s.fields {
		if f := &s.fields[i]; f.plan.extra != nil {
			n += f.plan.extra(w, unsafe.Add(src, f.off))
		}
	}
	return n
}

func (p *Plan) extraArray(w *walk, src unsafe.Pointer) int {
	return p.extraElems(w, src, p.typ.Len())
}

func (p *Plan) extraElems(w *walk, src unsafe.Pointer, n int) (sum int) {
	if p.elem.extra == nil {
		return 0
	}
	if parts := &p.elem.sized; p.elem.class == structure && len(parts.fields) == 0 {
		for _, offset := range parts.stringOffsets {
			for i := range n {
				sum += len(*(*string)(unsafe.Add(src, uintptr(i)*p.elem.size+offset)))
			}
		}
		return sum
	}
	for i := range n {
		sum += p.elem.extra(w, unsafe.Add(src, uintptr(i)*p.elem.size))
	}
	return sum
}

// once reports whether a tracked place is met for the first time, and goes a level down then. Past the depth that Copy
// allows the rest does not count.
func (p *Plan) once(w *walk, track bool, at place) (down, counts bool) {
	if !track {
		return false, true
	}
	if _, ok := w.find(at); ok || w.depth >= maxDepth {
		return false, false
	}
	w.note(at, nil)
	w.enter()
	return true, true
}

func (p *Plan) extraPointer(w *walk, src unsafe.Pointer) int {
	at := *(*unsafe.Pointer)(src)
	if at == nil {
		return 0
	}
	down, counts := p.once(w, p.track, place{at, 0, p})
	if !counts {
		return 0
	}
	n := int(p.elem.size)
	if p.elem.extra != nil {
		n += p.elem.extra(w, at)
	}
	if down {
		w.leave()
	}
	return n
}

func (p *Plan) extraSlice(w *walk, src unsafe.Pointer) int {
	h := (*header)(src)
	if h.len == 0 {
		return 0
	}
	down, counts := p.once(w, p.track, place{h.data, h.len, p})
	if !counts {
		return 0
	}
	n := h.len*int(p.elem.size) + p.extraElems(w, h.data, h.len)
	if down {
		w.leave()
	}
	return n
}

// mapSize is the memory of a map without what its keys and values refer to. All maps keep their length in one place.
func (p *Plan) mapSize(at unsafe.Pointer) int {
	return mapOverhead + len(*(*map[int]int)(at))*int(p.key.size+p.elem.size+1)
}

func (p *Plan) extraMap(w *walk, src unsafe.Pointer) int {
	at := *(*unsafe.Pointer)(src)
	if at == nil {
		return 0
	}
	down, counts := p.once(w, p.track, place{at, 0, p})
	if !counts {
		return 0
	}
	n := p.mapSize(src)
	if p.key.extra != nil || p.elem.extra != nil {
		n += p.maps.each(p, w, src)
	}
	if down {
		w.leave()
	}
	return n
}

func (p *Plan) extraInterface(w *walk, src unsafe.Pointer) int {
	q, err := p.dynamic(src)
	if err != nil { // Copy is where a refusal is told
		w.metCode = true
		return 0
	}
	if q == nil {
		return 0
	}
	w.metCode = w.metCode || q.runsCode
	data := (*words)(src).data
	if q.direct {
		if q.extra == nil {
			return 0
		}
		return q.extra(w, unsafe.Pointer(&(*words)(src).data))
	}
	down, counts := q.once(w, q.walks, place{data, -1, q})
	if !counts {
		return 0
	}
	n := int(q.size)
	if q.extra != nil {
		n += q.extra(w, data)
	}
	if down {
		w.leave()
	}
	return n
}
