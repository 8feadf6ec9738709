// SPDX-License-Identifier: Apache-2.0

package protomsg

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/banyan-go/banyan/internal/guard"
)

// Constants of the packages protoiface and protowire.
const (
	marshalDeterministic = 1
	marshalUseCachedSize = 2
	mergeComplete        = 1
	recursionLimit       = 10000
)

// IsState reports whether t is the type of the first field of every generated message.
func IsState(t reflect.Type) bool {
	return t.Name() == "MessageState" && t.PkgPath() == "google.golang.org/protobuf/internal/impl"
}

// Is reports whether t is the struct of a generated message.
func Is(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || t.NumField() == 0 || !IsState(t.Field(0).Type) {
		return false
	}
	_, ok := reflect.PointerTo(t).MethodByName("ProtoReflect")
	return ok
}

// IsOpaque reports whether t is a generated message whose data is in unexported fields.
func IsOpaque(t reflect.Type) bool {
	return Is(t) && strings.HasPrefix(t.Field(0).Tag.Get("protogen"), "opaque.")
}

// IsTimestamp reports whether t is the struct of google.protobuf.Timestamp.
func IsTimestamp(t reflect.Type) bool {
	return t.Name() == "Timestamp" && t.PkgPath() == "google.golang.org/protobuf/types/known/timestamppb"
}

// reflectMessage returns p.ProtoReflect().
func reflectMessage(p reflect.Value) reflect.Value {
	return p.MethodByName("ProtoReflect").Call(nil)[0]
}

// function is a field of protoiface.Methods, and the argument to call it with.
type function struct{ f, in reflect.Value }

func methodsOf(message reflect.Value) reflect.Value {
	return message.MethodByName("ProtoMethods").Call(nil)[0].Elem()
}

func newFunction(methods reflect.Value, name string) function {
	f := methods.FieldByName(name)
	return function{f, reflect.New(f.Type().In(0)).Elem()}
}

func (f function) arg(name string) reflect.Value { return f.in.FieldByName(name) }

func (f function) call() (out reflect.Value, err error) {
	results := f.f.Call([]reflect.Value{f.in})
	if len(results) > 1 {
		err, _ = reflect.TypeAssert[error](results[1])
	}
	return results[0], err
}

func size(methods, message reflect.Value) int {
	f := newFunction(methods, "Size")
	f.arg("Message").Set(message)
	f.arg("Flags").SetUint(marshalDeterministic) // as in Marshal, which uses the sizes that this caches
	out, _ := f.call()
	return int(out.FieldByName("Size").Int())
}

// Size returns the length of the encoding, or 0 if there is none.
func Size(p reflect.Value) (n int) {
	_ = guard.Call(func() {
		message := reflectMessage(p)
		n = size(methodsOf(message), message)
	})
	return n
}

// Marshal returns the deterministic encoding. Required fields may be unset.
func Marshal(p reflect.Value) (data []byte, err error) {
	defer guard.Catch(&err, "protobuf")
	message := reflectMessage(p)
	methods := methodsOf(message)
	f := newFunction(methods, "Marshal")
	f.arg("Message").Set(message)
	f.arg("Buf").SetBytes(make([]byte, 0, size(methods, message)))
	f.arg("Flags").SetUint(marshalDeterministic | marshalUseCachedSize)
	out, err := f.call()
	return out.FieldByName("Buf").Bytes(), err
}

// Unmarshal replaces the message with what data encodes. It keeps no reference to data.
func Unmarshal(p reflect.Value, data []byte) (err error) {
	p.Elem().SetZero()
	if guard.Call(func() {
		message := reflectMessage(p)
		f := newFunction(methodsOf(message), "Unmarshal")
		f.arg("Message").Set(message)
		f.arg("Buf").SetBytes(data)
		f.arg("Depth").SetInt(recursionLimit)
		_, err = f.call()
	}) != nil {
		return fmt.Errorf("protobuf extensions are not supported: send %v as the bytes of proto.Marshal", p.Type().Elem())
	}
	return err
}

// Clone returns a pointer to a deep copy.
func Clone(p reflect.Value) (copied reflect.Value, err error) {
	defer guard.Catch(&err, "protobuf")
	copied = reflect.New(p.Type().Elem())
	source := reflectMessage(p)
	f := newFunction(methodsOf(source), "Merge")
	f.arg("Source").Set(source)
	f.arg("Destination").Set(reflectMessage(copied))
	if out, _ := f.call(); out.FieldByName("Flags").Uint()&mergeComplete == 0 {
		return copied, errors.New("protobuf cannot copy " + p.Type().Elem().String())
	}
	return copied, nil
}

// OneofWrappers returns the struct types that the oneof fields of the message type t can point to.
func OneofWrappers(t reflect.Type) (list []reflect.Type) {
	_ = guard.Call(func() {
		info := reflectMessage(reflect.New(t)).Elem().MethodByName("ProtoMessageInfo").Call(nil)[0]
		for _, wrapper := range info.Elem().FieldByName("OneofWrappers").Seq2() {
			list = append(list, wrapper.Elem().Type().Elem())
		}
	})
	return list
}
