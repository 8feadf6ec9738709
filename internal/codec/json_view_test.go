// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestView(t *testing.T) {
	type pair struct {
		B []byte
		R *json.RawMessage
	}
	raw := json.RawMessage(`{"a":1}`)
	for _, test := range []struct {
		value reflect.Value
		typed string
	}{
		{reflect.ValueOf(&pair{[]byte("12"), &raw}), `{"B":"3132","R":{"a":1}}`},
		{reflect.ValueOf(&[]json.RawMessage{raw, nil, []byte("{")}), `[{"a":1},null,"7b"]`},
		{reflect.ValueOf(&map[[1]byte]json.RawMessage{{'k'}: raw}), `{"6b":{"a":1}}`},
		{reflect.ValueOf(&[]any{raw}), `[[["go","json.RawMessage"],{"a":1}]]`},
		{reflect.ValueOf(&[]byte{0xff}), ""},
		{reflect.ValueOf(&[]string{"12"}), ""},
	} {
		typ, err := ValueType(test.value.Type().Elem())
		if err != nil {
			t.Fatal(err)
		}
		data, err := typ.Marshal(test.value.Elem())
		if err != nil {
			t.Fatal(err)
		}
		v := ViewOf(data, typ.Shape)
		equal(t, string(v.Typed), test.typed)
		equal(t, v.Plain, JSON(data))
	}
}

func TestViewWithoutBytesNeedsNoShape(t *testing.T) {
	equal(t, ItemView(appendString(nil, "a"), nil), View{Plain: []byte(`"a"`)})
}
