// SPDX-License-Identifier: Apache-2.0

package placehook

import (
	"context"
	"reflect"
)

type comparedKey struct{ message reflect.Type }

// CompareAs returns a context in which a call with a message of type M is recognized as a repeat by value, and not by
// the message. It is for a message that holds the result of itemcodec.Encode, which differs between builds. value must
// have a type that itemcodec.Encode accepts.
func CompareAs[M, T any](ctx context.Context, value T) context.Context {
	return context.WithValue(ctx, comparedKey{reflect.TypeFor[M]()}, reflect.ValueOf(&value).Elem())
}

// ComparedValue returns what tells a repeat of a call from another call.
func ComparedValue(ctx context.Context, query any) reflect.Value {
	if v, ok := ctx.Value(comparedKey{reflect.TypeOf(query)}).(reflect.Value); ok {
		return v
	}
	return reflect.ValueOf(query)
}
