// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// The name of a member stands for a key of a map or a table. If the key's type is textual, the name is the content of
// the key's JSON string, or keyEscape and its JSON where that would be lossy. For other types it is the key's JSON.
const keyEscape = "$json:"

// maxKeyDepth limits keys that point to maps, because each level escapes the text again.
const maxKeyDepth = 4

var errKeyDepth = fmt.Errorf("found more than %d levels of keys within keys, expected at most that many", maxKeyDepth)

// textual reports whether the JSON of a type is typically a string.
func (p *plan) textual() bool {
	form := jsonFormOf(p)
	return form.marshals() || p.class == classString || p.class == classBytes || p.class == classTime || p.class == classInterface
}

func (w *jsonWriter) keyName(p *plan, key reflect.Value) (string, error) {
	if p.class == classString && utf8.ValidString(key.String()) && !strings.HasPrefix(key.String(), keyEscape) {
		return key.String(), nil
	}
	if w.keyDepth == maxKeyDepth {
		return "", errKeyDepth
	}
	inner := jsonWriter{zones: w.zones, keyDepth: w.keyDepth + 1}
	if err := inner.value(p, key); err != nil {
		return "", err
	}
	if inner.buf[0] == '"' && (p.textual() || p.class == classFloat) {
		var name string
		if json.Unmarshal(inner.buf, &name) == nil && !strings.HasPrefix(name, keyEscape) &&
			string(appendQuoted(nil, name)) == string(inner.buf) { // an unmarshaler may keep the escapes
			return name, nil
		}
	}
	if p.textual() {
		return keyEscape + string(inner.buf), nil
	}
	return string(inner.buf), nil
}

// key sets key from the name of a member, and returns its encoding.
func (r *jsonReader) key(p *plan, key reflect.Value, name string) (string, error) {
	e := encoder{bareErrors: true}
	err := r.parseKey(p, key, name)
	if err == nil && !key.Comparable() {
		err = fmt.Errorf("found a slice or a map, expected a comparable %v", p.typ)
	}
	if err == nil {
		err = e.value(p, key)
	}
	if err != nil {
		return "", fmt.Errorf("invalid key: %w", err)
	}
	return string(e.buf), nil
}

func (r *jsonReader) parseKey(p *plan, key reflect.Value, name string) error {
	source, escaped := strings.CutPrefix(name, keyEscape)
	switch {
	case p.class == classString && !escaped:
		key.SetString(name)
		return nil
	case r.keyDepth == maxKeyDepth:
		return errKeyDepth
	}
	data := []byte(source)
	// A name such as NaN or a misspelled number is read as a string, which gives a better error than invalid JSON.
	if !escaped && (p.textual() || !strings.ContainsAny(name, "{[") && !json.Valid(data)) {
		data = appendQuoted(nil, name)
	}
	inner := newJSONReader(data, r.zones)
	inner.depth, inner.keyDepth = r.depth, r.keyDepth+1
	return inner.document(p, key)
}
