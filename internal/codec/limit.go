// SPDX-License-Identifier: Apache-2.0

package codec

// An encoder with a limit stops with errLimit before its buffer passes that limit by more than a few fixed-size fields.
// The field in which it stops may be a small one that follows the culprit, so the error for the user comes from a
// second pass, which measures each field in the same buffer.

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// MaxRow is a size beyond which a value fits into no commit, whatever else that holds.
const MaxRow = 4 << 20

const (
	remedyReference = "store it elsewhere, and pass a reference, as docs/entities.md shows"
	remedyState     = "keep large collections in a place.Map, and store other large values as docs/entities.md shows"
)

var errLimit = errors.New("the encoding exceeds its limit")

// Limit bounds the encoding of a value. The zero Limit accepts any size.
type Limit struct {
	Bytes int
	// What names the value in an error, as in "the log entry".
	What string
	// OrTerm says that the caller may store an Erlang term instead. A value whose term may fit is encoded in full.
	OrTerm bool
}

// sizeError matches ErrTooLarge without its text, which would blame the state.
type sizeError struct{ text string }

func (e *sizeError) Error() string { return e.text }
func (e *sizeError) Unwrap() error { return ErrTooLarge }

// TooLarge returns an error with the given text that matches ErrTooLarge.
func TooLarge(text string) error { return &sizeError{text} }

// Exceeded returns the error for a value of type t that does not fit.
func (l Limit) Exceeded(t reflect.Type) error {
	return tooLarge(l.name(t), l.Bytes, "", remedyReference)
}

func (l Limit) name(t reflect.Type) string { return fmt.Sprintf("%s (%v)", l.What, t) }

func tooLarge(name string, limit int, largest, remedy string) error {
	text := fmt.Sprintf("%s is too large: the limit is %d bytes", name, max(limit, 0))
	if largest != "" {
		text += ", and its largest field is " + largest
	}
	return TooLarge(text + ": " + remedy)
}

// MarshalWithin checks the type of a message, and encodes it. Its errors name the type.
func MarshalWithin(v reflect.Value, limit Limit) (data []byte, _ error) {
	t, err := ValueType(v.Type())
	if err == nil {
		data, err = t.AppendWithin(nil, v, limit)
	}
	if _, named := err.(*sizeError); err != nil && !named {
		return nil, fmt.Errorf("%v cannot be saved: %w", v.Type(), err)
	}
	return data, err
}

// AppendWithin is Append with a limit, which includes b. The error of a value that exceeds it matches ErrTooLarge.
func (t *Type) AppendWithin(b []byte, v reflect.Value, limit Limit) ([]byte, error) {
	v = addressable(v)
	e := encoder{buf: append(slices.Grow(b, 32), magic...), hints: true, limit: limit.Bytes}
	e.bareErrors = v.Type() == reflect.TypeFor[error]() // WithErrorClass adds its whole class
	err := e.whole(t.plan, v)
	switch {
	case !errors.Is(err, errLimit):
		return e.buf, err
	case limit.OrTerm && !TermExceeds(v, limit.Bytes):
		return t.Append(b, v)
	}
	e.buf = e.buf[len(b):] // b is the caller's
	return nil, e.explain(t.plan, v, limit.name(v.Type()), limit.Bytes, remedyReference)
}

// exceeds reports whether n more bytes would pass the limit.
func (e *encoder) exceeds(n int) bool { return e.limit > 0 && n > e.limit-len(e.buf) }

// whole is value with an exact check of the limit.
func (e *encoder) whole(p *plan, v reflect.Value) error {
	err := e.value(p, v)
	if err == nil && e.exceeds(0) {
		return errLimit
	}
	return err
}

// explain returns the error for v, which does not fit into limit. It overwrites the buffer.
func (e *encoder) explain(p *plan, v reflect.Value, name string, limit int, remedy string) error {
	if p.class == classPointer && !v.IsNil() {
		p, v = p.elem, v.Elem()
	}
	e.depth = cycleDepth // a value that contains itself may reach the limit first, but needs another remedy
	largest, size := "", 0
	for _, f := range p.fields {
		if f.plan.class == classTable {
			continue
		}
		e.buf = e.buf[:0]
		switch err := e.value(f.plan, f.in(v)); {
		case errors.Is(err, errLimit):
			return tooLarge(name, limit, f.goPath, remedy)
		case err != nil:
			return at("."+f.goPath, err)
		case len(e.buf) > size:
			largest, size = f.goPath, len(e.buf)
		}
	}
	return tooLarge(name, limit, largest, remedy)
}
