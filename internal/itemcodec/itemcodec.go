// SPDX-License-Identifier: Apache-2.0

package itemcodec

import (
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/errclass"
)

// Encode encodes v. If T is error, the result decodes like an error received from another node.
func Encode[T any](v T) ([]byte, error) {
	data, err := EncodeValue(reflect.ValueOf(&v).Elem())
	if stored, isError := any(&v).(*error); isError && err == nil && *stored != nil {
		data = codec.WithErrorClass(data, errclass.WithLeavesOfWork(errclass.Of(*stored), *stored))
	}
	return data, err
}

// Decode decodes data written by [Encode]. T may have gained or lost fields since then. Decode returns an error for
// any change that would misread a value, such as a changed type or a renamed field.
func Decode[T any](data []byte) (v T, err error) {
	err = DecodeValue(data, reflect.ValueOf(&v))
	if stored, isError := any(&v).(*error); isError {
		errclass.Set(*stored, codec.ErrorClass(data))
	}
	return v, err
}

// EncodeValue is Encode without the class of an error.
func EncodeValue(v reflect.Value) ([]byte, error) { return codec.MarshalWithin(v, codec.Limit{}) }

// DecodeValue is the reverse of EncodeValue.
func DecodeValue(data []byte, ptr reflect.Value) error {
	t, err := codec.ValueType(ptr.Type().Elem())
	if err == nil {
		err = t.UnmarshalWhole(data, ptr.Elem(), nil, nil)
	}
	if err != nil {
		return fmt.Errorf("the stored %v cannot be read: %w", ptr.Type().Elem(), err)
	}
	return nil
}
