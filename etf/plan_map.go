// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"fmt"
	"reflect"
	"sync"
	"unsafe"

	"github.com/banyan-go/banyan/internal/hint"
)

// mapScratch holds a key and a value while a map is read or written: reflection needs somewhere to put them.
type mapScratch struct {
	key, value     reflect.Value
	keyAt, valueAt unsafe.Pointer // their addresses
}

// mapping makes the plan of a map.
func (c *compiler) mapping(p *plan, as, path string) error {
	t := p.typ
	key, err := c.plan(t.Key(), "", path+"[key]")
	if err != nil {
		return err
	}
	value, err := c.plan(t.Elem(), as, path+"[]")
	if err != nil {
		return err
	}
	// A pool, as the values of a map may be maps of the same type.
	pool := &sync.Pool{New: func() any {
		k, v := reflect.New(t.Key()), reflect.New(t.Elem())
		return &mapScratch{k.Elem(), v.Elem(), k.UnsafePointer(), v.UnsafePointer()}
	}}
	release := func(s *mapScratch) {
		s.key.SetZero()
		s.value.SetZero()
		pool.Put(s)
	}
	mayCoincide := c.private == nil && !distinctTerms(t.Key()) // a hint is never read as a generic term
	access := accessOf(t)
	entry := func(e *Encoder, s *mapScratch) error {
		start := len(e.buf)
		if err := key.enc(e, s.keyAt); err != nil {
			return at(keyPath(s.key.Interface()), err)
		}
		if mayCoincide {
			e.keys = append(e.keys, span{start, len(e.buf)})
		}
		if err := value.enc(e, s.valueAt); err != nil {
			return at(keyPath(s.key.Interface()), err)
		}
		return nil
	}
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		m, n := *(*unsafe.Pointer)(p), len(*(*map[int]int)(p)) // all maps keep their length in one place
		if err := e.enterAt(m, n, key); err != nil {
			return err
		}
		e.hintEmpty(n, m)
		e.Map(n)
		first := len(e.keys)
		if n > 0 {
			s := pool.Get().(*mapScratch)
			defer release(s)
			if err := access.each(p, s, entry, e); err != nil {
				return err
			}
		}
		e.depth--
		return e.distinct(first)
	}
	mayNotHash := hasInterface(t.Key())
	p.dec = func(d *Decoder, p unsafe.Pointer) error {
		start := d.pos
		n, err := d.MapHeader()
		if err != nil {
			if d.pos = start; !d.skipNil() {
				return err
			}
		}
		if n == 0 {
			target := reflect.NewAt(t, p).Elem()
			if target.SetZero(); d.hintedAt(start, hint.Empty) {
				target.Set(reflect.MakeMap(t))
			}
			return nil
		}
		if err := d.owe(start, 2*n); err != nil {
			return err
		}
		if err := d.enter(); err != nil {
			return err
		}
		m := reflect.MakeMapWithSize(t, min(n, max(1, int(firstGrowth/max(1, t.Key().Size()+t.Elem().Size())))))
		s := pool.Get().(*mapScratch)
		defer release(s)
		for i := range n {
			s.key.SetZero()
			s.value.SetZero()
			d.owed--
			pos := d.pos
			if err := key.dec(d, s.keyAt); err != nil {
				return at("[key]", err)
			}
			if mayNotHash && !s.key.Comparable() {
				d.pos = pos
				return at("[key]", d.want("a key that Go can hash"))
			}
			d.owed--
			if err := value.dec(d, s.valueAt); err != nil {
				return at(keyPath(s.key.Interface()), err)
			}
			if access.set(m, s) != i+1 {
				return d.fail(start, "a map with the same key twice")
			}
		}
		*(*unsafe.Pointer)(p) = m.UnsafePointer()
		d.depth--
		return nil
	}
	return nil
}

// keyPath is the segment of a path that leads into a map.
func keyPath(key any) string {
	switch k := key.(type) {
	case string:
		return fmt.Sprintf("[%.40q]", k)
	case Atom:
		return fmt.Sprintf("[%.40s]", string(k))
	case int:
		return fmt.Sprintf("[%d]", k)
	}
	return fmt.Sprintf("[%T]", key)
}

// hasInterface reports whether hashing a t may meet a dynamic type that has no hash, which would panic.
func hasInterface(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface:
		return true
	case reflect.Array:
		return hasInterface(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if hasInterface(t.Field(i).Type) {
				return true
			}
		}
	}
	return false
}
