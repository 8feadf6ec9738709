// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"
	"unicode"
)

// JSON encodes a result of this package as indented JSON. Field names are in snake_case, durations are in seconds, pids
// are strings, and unknown values are null. The tag "shown" of a field works like the tag "json".
func JSON(answer any) ([]byte, error) {
	b, err := marshal(plain(reflect.ValueOf(answer)))
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = json.Indent(&out, b, "", "  ")
	return out.Bytes(), err
}

// marshal leaves < and > as they are: pids have them, and who searches for one types them.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

var (
	durationType = reflect.TypeFor[time.Duration]()
	instantType  = reflect.TypeFor[time.Time]()
)

// field is one of an object, in the order of the struct.
type field struct {
	name  string
	value any
}

type object []field

// MarshalJSON keeps the order.
func (o object) MarshalJSON() ([]byte, error) {
	b := []byte{'{'}
	for i, f := range o {
		if i > 0 {
			b = append(b, ',')
		}
		v, err := marshal(f.value)
		if err != nil {
			return nil, err
		}
		b = append(append(append(append(b, '"'), f.name...), '"', ':'), v...)
	}
	return append(b, '}'), nil
}

func plain(v reflect.Value) any {
	if !v.IsValid() {
		return nil
	}
	switch v.Type() {
	case instantType:
		if t := v.Interface().(time.Time); !t.IsZero() {
			return t
		}
		return nil
	case durationType:
		if v.Int() < 0 {
			return nil
		}
		return time.Duration(v.Int()).Seconds()
	}
	if s, ok := v.Interface().(fmt.Stringer); ok && v.Kind() != reflect.Pointer {
		if v.IsZero() && !v.CanInt() && !v.CanUint() { // of named numbers the first is 0
			return nil
		}
		return s.String()
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return nil
		}
		return plain(v.Elem())
	case reflect.Int, reflect.Int64:
		if v.Int() < 0 {
			return nil
		}
	case reflect.Float64:
		if f := v.Float(); f < 0 || math.IsNaN(f) || math.IsInf(f, 0) {
			return nil
		}
	case reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = plain(v.Index(i))
		}
		return list
	case reflect.Struct:
		return fields(v, nil)
	}
	return v.Interface()
}

func fields(v reflect.Value, o object) object {
	for i := range v.NumField() {
		f := v.Type().Field(i)
		switch name, option, _ := strings.Cut(f.Tag.Get("shown"), ","); {
		case name == "-", option == "omitzero" && v.Field(i).IsZero():
		case name != "":
			o = append(o, field{name, plain(v.Field(i))})
		case f.Anonymous && f.Type.Kind() == reflect.Struct:
			o = fields(v.Field(i), o)
		case !f.IsExported():
		case f.Type == durationType:
			o = append(o, field{underscored(f.Name) + "_seconds", plain(v.Field(i))})
		default:
			o = append(o, field{underscored(f.Name), plain(v.Field(i))})
		}
	}
	return o
}

var initialisms = strings.NewReplacer("OSPID", "OsPid", "PID", "Pid", "ID", "Id", "JSON", "Json")

// underscored turns MaxProcesses into max_processes, and OSPID into os_pid.
func underscored(name string) string {
	name = initialisms.Replace(name)
	var b strings.Builder
	for i, r := range name {
		if unicode.IsUpper(r) && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

// htmlEscapes undoes what encoding/json does to text for HTML. The first pair skips an escaped backslash.
var htmlEscapes = strings.NewReplacer(`\\`, `\\`, `\u003c`, "<", `\u003e`, ">", `\u0026`, "&")

// PlainJSON returns equivalent JSON in which <, > and & stand for themselves.
func PlainJSON(text string) string {
	if !strings.Contains(text, `\u00`) {
		return text
	}
	return htmlEscapes.Replace(text)
}
