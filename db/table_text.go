// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
)

// Tools know neither the types of keys nor those of values: keys are read by what is written down of their type, values by their encoding. As JSON
// a key of several fields is an array, one of bytes their hexadecimal digits.

// keyType makes a Go type of what is written down of a key's.
func keyType(sig string) (reflect.Type, error) {
	t, rest, err := cutType(sig)
	if err == nil && rest != "" {
		err = errSig
	}
	if err != nil {
		return nil, fmt.Errorf("db: keys %q: %w", sig, err)
	}
	return t, nil
}

var errSig = errors.New("the type was recorded by a newer build")

func cutType(s string) (t reflect.Type, rest string, err error) {
	for name, t := range map[string]reflect.Type{"string": reflect.TypeFor[string](), "int": reflect.TypeFor[int64](), "uint": reflect.TypeFor[uint64](),
		"float": reflect.TypeFor[float64](), "bool": reflect.TypeFor[bool]()} {
		if rest, ok := strings.CutPrefix(s, name); ok {
			return t, rest, nil
		}
	}
	if inner, ok := strings.CutPrefix(s, "["); ok {
		size, rest, ok := strings.Cut(inner, "]byte")
		n, err := strconv.Atoi(size)
		if !ok || err != nil || n < 0 || n > 1<<16 {
			return nil, "", errSig
		}
		return reflect.ArrayOf(n, reflect.TypeFor[byte]()), rest, nil
	}
	if !strings.HasPrefix(s, "{") {
		return nil, "", errSig
	}
	var fields []reflect.StructField
	for rest = s; !strings.HasPrefix(rest, "}"); {
		if t, rest, err = cutType(rest[1:]); err != nil || rest == "" {
			return nil, "", errSig
		}
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", len(fields)), Type: t})
	}
	return reflect.StructOf(fields), rest[1:], nil
}

// keyText is a key as JSON.
func keyText(v reflect.Value) any {
	switch v.Kind() {
	case reflect.Struct:
		list := []any{}
		for i := range v.NumField() {
			list = append(list, keyText(v.Field(i)))
		}
		return list
	case reflect.Array:
		b := make([]byte, v.Len())
		reflect.Copy(reflect.ValueOf(b), v)
		return hex.EncodeToString(b)
	case reflect.String:
		return v.String()
	case reflect.Float64:
		if f := v.Float(); math.IsNaN(f) || math.IsInf(f, 0) { // which JSON has not
			return strconv.FormatFloat(f, 'g', -1, 64)
		}
	}
	return v.Interface()
}

// ErrKeyText: what was given is not a key of the table, as JSON.
var ErrKeyText = errors.New("not a key of the table")

// setKey reads what keyText has made. At the top a string need not stand in quotes.
func setKey(v reflect.Value, text string) error {
	if k := v.Kind(); (k == reflect.String || k == reflect.Array) && !strings.HasPrefix(text, `"`) {
		text = string(must(json.Marshal(text)))
	}
	return setPart(v, text)
}

// setPart is setKey for a part of a key.
func setPart(v reflect.Value, text string) error {
	bad := fmt.Errorf("%w: %s, where %s is wanted", ErrKeyText, text, partName(v))
	if strings.TrimSpace(text) == "null" { // which encoding/json takes for any zero value
		return bad
	}
	switch v.Kind() {
	case reflect.Struct:
		var list []json.RawMessage
		if json.Unmarshal([]byte(text), &list) != nil || len(list) != v.NumField() {
			return bad
		}
		for i, m := range list {
			if err := setPart(v.Field(i), string(m)); err != nil {
				return err
			}
		}
		return nil
	case reflect.Array:
		var s string
		if json.Unmarshal([]byte(text), &s) != nil {
			return bad
		}
		b, err := hex.DecodeString(s)
		if err != nil || len(b) != v.Len() {
			return bad
		}
		reflect.Copy(v, reflect.ValueOf(b))
		return nil
	case reflect.Float64:
		var s string
		if json.Unmarshal([]byte(text), &s) == nil {
			text = s
		}
		f, err := strconv.ParseFloat(strings.TrimSpace(text), 64) // NaN and Inf, too
		if err != nil {
			return bad
		}
		v.SetFloat(f)
		return nil
	}
	if json.Unmarshal([]byte(text), v.Addr().Interface()) != nil {
		return bad
	}
	return nil
}

// partName says what a part of a key looks like.
func partName(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Struct:
		return fmt.Sprintf("an array of %d", v.NumField())
	case reflect.Array:
		return fmt.Sprintf("a string of %d hexadecimal digits", 2*v.Len())
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Uint64:
		return "a whole number that is not negative"
	case reflect.Float64:
		return "a number"
	}
	return "a whole number"
}

// must is for JSON of strings and of what jsonOf has made, which cannot fail.
func must(b []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return b
}

// valueText is a stored value as JSON. What is no JSON is a string of what Erlang would print.
func valueText(stored []byte) string {
	if !codec.IsTerm(stored) {
		if text := codec.JSON(stored); text != nil {
			return string(text)
		}
	}
	var t any
	if err := etf.Unmarshal(stored, &t); err != nil {
		return string(must(json.Marshal(fmt.Sprintf("%x: %v", stored, err))))
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(etf.JSONValue(t)); err != nil { // numbers that JSON has not
		return string(must(json.Marshal(etf.Format(t))))
	}
	return strings.TrimSuffix(b.String(), "\n")
}
