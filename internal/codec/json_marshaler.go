// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/protomsg"
	"github.com/banyan-go/banyan/internal/readmostly"
)

// jsonForm is what JSON needs to know of a type beyond its plan. Marshalers often omit or round, so the writer uses
// one only for a value that it has read back equal.
type jsonForm struct {
	text, json *marshaler // either may be nil
	fields     []*field   // in the order of their declaration
}

func (f *jsonForm) marshals() bool { return f.text != nil || f.json != nil }

var (
	jsonForms      readmostly.Map[*plan, *jsonForm]
	rawMessageType = reflect.TypeFor[json.RawMessage]()
)

// textForms has the standard types that have a customary text, but no MarshalText.
var textForms = map[reflect.Type]marshaler{
	reflect.TypeFor[time.Duration](): pair(tagText, "String",
		func(d *time.Duration) ([]byte, error) { return []byte(d.String()), nil },
		func(d *time.Duration, text []byte) (err error) {
			*d, err = time.ParseDuration(string(text))
			return err
		}),
	reflect.TypeFor[url.URL](): pair(tagText, "MarshalBinary", (*url.URL).MarshalBinary, (*url.URL).UnmarshalBinary),
	reflect.TypeFor[error](): pair(tagText, "Error",
		func(e *error) ([]byte, error) { return []byte((*e).Error()), nil },
		func(e *error, text []byte) error { *e = errors.New(string(text)); return nil }),
}

func jsonFormOf(p *plan) *jsonForm {
	if form, ok := jsonForms.Load(p); ok {
		return form
	}
	form := &jsonForm{fields: slices.Clone(p.fields)}
	coldsort.Sort(form.fields, func(a, b *field) int { return slices.Compare(a.index, b.index) })
	// Strings, floats and times already use JSON strings. A comparison of encodings would miss the elements of tables.
	if p.class != classString && p.class != classFloat && p.class != classTime && !p.root && !HoldsTable(p.typ) {
		for _, m := range marshalersOf(p.typ) {
			switch {
			case m.tag == tagText:
				form.text = &m
			case m.tag == tagJSON && (p.class == classOpaque || p.class == classBytes || p.class == classInt || p.class == classUint):
				form.json = &m // that of a struct or a container could not be told from its stored form
			}
		}
	}
	if m, ok := textForms[p.typ]; ok {
		form.text = &m
	}
	jsonForms.Store(p, form)
	return form
}

// marshaled writes the text or the JSON of v, and reports whether one of them round-trips.
func (w *jsonWriter) marshaled(p *plan, form *jsonForm, v reflect.Value) bool {
	want := encoder{bareErrors: true} // an error is shown as its text
	if v.Kind() == reflect.Interface && v.IsNil() || want.value(p, v) != nil {
		return false
	}
	for _, m := range []*marshaler{form.text, form.json} {
		if m == nil {
			continue
		}
		out, err := m.writeJSON(v.Addr())
		if err != nil || out == nil {
			continue
		}
		got := encoder{bareErrors: true}
		back := reflect.New(p.typ).Elem()
		if newJSONReader(out, w.zones).document(p, back) == nil && got.value(p, back) == nil && bytes.Equal(got.buf, want.buf) {
			w.buf = append(w.buf, out...)
			return true
		}
	}
	return false
}

// writeJSON returns compact JSON, or nil if the marshaler's result is not UTF-8.
func (m *marshaler) writeJSON(ptr reflect.Value) (_ []byte, err error) {
	defer guard.Catch(&err, m.name)
	data, err := m.marshal(ptr)
	switch {
	case err != nil || !utf8.Valid(data):
		return nil, err
	case m.tag == tagText:
		return appendQuoted(nil, string(data)), nil
	}
	var b bytes.Buffer
	err = json.Compact(&b, data)
	return b.Bytes(), err
}

// opaque writes a value whose text and JSON do not round-trip.
func (w *jsonWriter) opaque(p *plan, v reflect.Value) error {
	if p.storedAsWire() {
		data, err := protomsg.Marshal(v.Addr())
		w.wrapped(jsonWire, data)
		return err
	}
	var e encoder
	if err := e.value(p, v); err != nil {
		return err
	}
	if e.buf[0] == itemUndefined {
		w.raw("null")
	} else {
		w.wrapped(jsonCBOR, e.buf)
	}
	return nil
}

// marshaled reads the next value with an unmarshaler, unless it has another form.
func (r *jsonReader) marshaled(p *plan, form *jsonForm, v reflect.Value) (done bool, err error) {
	var data []byte
	m := form.json
	switch quoted := r.peek() == '"'; {
	case quoted && form.text != nil:
		var s string
		s, err = r.string(aString)
		m, data = form.text, []byte(s)
	case m == nil:
		return false, nil
	case quoted, p.class == classOpaque && !r.beginsWith(jsonCBOR),
		p.class == classBytes && r.peek() != 'n' && !r.beginsWith(jsonBase64) && !r.beginsWith(jsonText):
		data, err = r.compact()
	default:
		return false, nil
	}
	if err != nil {
		return true, err
	}
	if err := m.read(v.Addr(), data); err != nil {
		return true, fmt.Errorf("found %s, expected a valid %v: %.300v", excerpt(string(data)), p.typ, err)
	}
	return true, nil
}

// wire reads the form jsonWire.
func (r *jsonReader) wire(v reflect.Value) error {
	data, err := r.wrappedBase64(jsonWire)
	if err != nil {
		return err
	}
	return protomsg.Unmarshal(v.Addr(), []byte(data))
}

// stored reads the form jsonCBOR.
func (r *jsonReader) stored(p *plan, v reflect.Value) error {
	item, err := r.wrappedBase64(jsonCBOR)
	if err != nil {
		return err
	}
	d := decoder{depth: r.depth}
	if _, err := d.decode(p, v, []byte(item)); err != nil {
		return fmt.Errorf("found invalid %q data, expected an exported %v: %w", jsonCBOR, p.typ, err)
	}
	return nil
}
