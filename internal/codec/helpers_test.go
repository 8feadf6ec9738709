// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"math"
	"reflect"
	"slices"
	"testing"
)

// tableOf has the fields of place.Map.
type tableOf[K comparable, V any] struct {
	_ [0]K
	_ [0]V
	t *Table
}

func (m *tableOf[K, V]) set(key K, v V) {
	if m.t == nil {
		m.t = &Table{}
	}
	Set(m.t, key, v)
}

func (m *tableOf[K, V]) all() map[K]V {
	out := map[K]V{}
	for k, v := range All[K, V](m.t) {
		out[k] = v
	}
	return out
}

var unlimited = limited(math.MaxInt)

func limited(limit int) Target {
	return Target{Limit: limit, RowSize: func(r Row) int { return 20 + len(r.Key) + len(r.Value) }}
}

// disk stores one state as package place does.
type disk struct {
	data []byte
	rows []Row
}

func (d *disk) save(t *testing.T, tr *Tracker, to Target) Capture {
	t.Helper()
	c, _, err := tr.Capture(to, true)
	if err != nil {
		t.Fatal(err)
	}
	d.apply(c)
	return c
}

func (d *disk) apply(c Capture) {
	d.data = c.Data
	d.rows = slices.DeleteFunc(d.rows, func(r Row) bool {
		return !slices.Contains(c.Tables, r.Table) ||
			slices.ContainsFunc(c.Rows, func(n Row) bool { return n.Table == r.Table && n.Key == r.Key })
	})
	for _, r := range c.Rows {
		if r.Value != nil {
			d.rows = append(d.rows, r)
		}
	}
}

// start loads what d has into ptr.
func (d *disk) start(ptr any, dropped []string, earlier ...Schema) (*Tracker, error) {
	typ, err := StateType(reflect.TypeOf(ptr))
	if err != nil {
		return nil, err
	}
	rules, err := typ.Rules(dropped, earlier)
	if err != nil {
		return nil, err
	}
	tr := typ.New(reflect.ValueOf(ptr), rules)
	if d.data != nil {
		data, err := Expand(d.data, d.rows)
		if err == nil {
			_, err = tr.Load(data, nil)
		}
		if err != nil {
			return nil, err
		}
	}
	return tr, tr.Begin()
}

func (d *disk) open(t *testing.T, ptr any, dropped ...string) *Tracker {
	t.Helper()
	tr, err := d.start(ptr, dropped)
	if err != nil {
		t.Fatal(err)
	}
	return tr
}

func stored(t *testing.T, ptr any) *disk {
	t.Helper()
	d := &disk{}
	d.save(t, d.open(t, ptr), unlimited)
	return d
}

func read[T any](t *testing.T, d *disk) T {
	t.Helper()
	var v T
	d.open(t, &v)
	return v
}

func schemaOf[T any](t *testing.T) Schema {
	t.Helper()
	typ, err := StateType(reflect.TypeFor[*T]())
	if err != nil {
		t.Fatal(err)
	}
	s, err := ParseSchema(typ.Schema().Marshal())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
