// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/errclass"
)

// Encode encodes v in the format in which job arguments are stored. It lets a state hold values whose types it does
// not know. If T is error, the result decodes like an error received from another node.
//
// Deprecated: Only package workflow needs it. Store the value in a typed field of the state, or use encoding/json.
func Encode[T any](v T) ([]byte, error) {
	data, err := encodeItem(reflect.ValueOf(&v).Elem())
	if stored, isError := any(&v).(*error); isError && err == nil && *stored != nil {
		data = codec.WithErrorClass(data, errclass.Of(*stored))
	}
	return data, err
}

// Decode decodes data written by [Encode]. T may have gained or lost fields since then. Decode returns an error for
// any change that would misread a value, such as a changed type or a renamed field.
//
// Deprecated: Use it only for data that [Encode] has written. Store new values in typed fields, or use
// encoding/json.
func Decode[T any](data []byte) (v T, err error) {
	err = decodeItem(data, reflect.ValueOf(&v))
	if stored, isError := any(&v).(*error); isError {
		errclass.Set(*stored, codec.ErrorClass(data))
	}
	return v, err
}

func encodeItem(v reflect.Value) ([]byte, error) { return codec.MarshalWithin(v, codec.Limit{}) }

// decodeItem is the reverse of encodeItem.
func decodeItem(data []byte, ptr reflect.Value) error {
	t, err := codec.ValueType(ptr.Type().Elem())
	if err == nil {
		err = t.UnmarshalWhole(data, ptr.Elem(), nil, nil)
	}
	if err != nil {
		return fmt.Errorf("the stored %v cannot be read: %w", ptr.Type().Elem(), err)
	}
	return nil
}
