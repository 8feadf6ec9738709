// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"reflect"
	"testing"
)

// FuzzLoad checks that no input panics, and that whatever loads can be saved and loaded again as the same bytes.
func FuzzLoad(f *testing.F) {
	targets := []reflect.Type{reflect.TypeFor[everything](), reflect.TypeFor[released](), reflect.TypeFor[cart[line]]()}
	shop := &cart[taxedLine]{Lines: []taxedLine{{"a", 1, 2}}, ByName: map[string]*taxedLine{"b": {"b", 3, 4}}}
	shop.Table.set("c", taxedLine{"c", 5, 6})
	for _, state := range []reflect.Value{reflect.ValueOf(everythingSample()), reflect.ValueOf(releasedSample()), reflect.ValueOf(shop)} {
		tr, err := new(disk).start(state.Interface(), nil)
		if err != nil {
			f.Fatal(err)
		}
		c, _, err := tr.Capture(unlimited, true)
		if err == nil {
			c.Data, err = Expand(c.Data, c.Rows)
		}
		if err != nil {
			f.Fatal(err)
		}
		f.Add(c.Data)
	}
	f.Add(writeReleased(f, releasedSample()).data)
	f.Fuzz(func(t *testing.T, data []byte) {
		JSON(data)
		_, _ = Expand(data, []Row{{1, "\x01", []byte{2}}}) // it must not panic
		for _, typ := range targets {
			d := &disk{data: append([]byte{}, data...)}
			tr, err := d.start(reflect.New(typ).Interface(), nil)
			if err != nil {
				continue
			}
			d.save(t, tr, unlimited)
			d.save(t, d.open(t, reflect.New(typ).Interface()), unlimited)
			second := bytes.Clone(d.data) // a zone or a marshaler may have normalized the first
			d.save(t, d.open(t, reflect.New(typ).Interface()), unlimited)
			if !bytes.Equal(second, d.data) {
				t.Errorf("%v: %x is saved as %x", typ, second, d.data)
			}
		}
	})
}

func FuzzSchema(f *testing.F) {
	typ, err := StateType(reflect.TypeFor[*everything]())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(typ.Schema().Marshal())
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := ParseSchema(data)
		if err != nil {
			return
		}
		rules, err := typ.Rules(nil, []Schema{s})
		if err != nil {
			t.Fatal(err)
		}
		_ = typ.Check(History{All: []Schema{s}, Recent: []Schema{s}}, rules) // it must not panic or hang
	})
}
