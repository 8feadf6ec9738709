// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"reflect"

	"github.com/banyan-go/banyan/internal/typereg"
)

// An error is stored as the bytes of its Erlang term. Its class follows the term within those bytes, where earlier
// releases ignore it. The class of an error within a value has only its leaves, by which errors.Is matches it. Keys and
// fingerprints have none, since they must be the same in each build.

// leavesOf returns the class to store with v, or nil if v is not an error.
func (e *encoder) leavesOf(v reflect.Value) []byte {
	err, isError := v.Addr().Interface().(*error)
	form, _ := typereg.Errors()
	if !isError || e.bareErrors || e.omitZero || form.Leaves == nil {
		return nil
	}
	return form.Leaves(*err)
}

// restoreLeaves gives what ptr points to, if that is an error, the leaves in the bytes of its term.
func restoreLeaves(ptr reflect.Value, content []byte) {
	for ptr.Elem().Kind() == reflect.Pointer && !ptr.Elem().IsNil() {
		ptr = ptr.Elem()
	}
	err, isError := ptr.Interface().(*error)
	form, _ := typereg.Errors()
	if isError && *err != nil && form.SetLeaves != nil {
		*err = form.SetLeaves(*err, classIn(content))
	}
}

// WithErrorClass adds a class to data, which is a marshaled value of type error.
func WithErrorClass(data, class []byte) []byte {
	content, ok := termBytes(data)
	if !ok {
		return data
	}
	return appendBytes(appendTag([]byte(magic), tagTerm), append(bytes.Clone(content), class...))
}

// ErrorClass returns what WithErrorClass has added, or nothing.
func ErrorClass(data []byte) []byte {
	content, ok := termBytes(data)
	if !ok {
		return nil
	}
	return classIn(content)
}

func classIn(content []byte) []byte {
	d := termReader(content)
	if d.Skip() != nil {
		return nil
	}
	return content[d.Pos():]
}

func termBytes(data []byte) ([]byte, bool) {
	item, ok := bytes.CutPrefix(data, []byte(magic))
	r := reader{rest: item}
	if !ok || !r.acceptTag(tagTerm) {
		return nil, false
	}
	content := r.bytes()
	return content, !r.damaged
}
