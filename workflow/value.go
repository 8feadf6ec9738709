// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/errclass"
	errorchain "github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/itemcodec"
)

// This file has the stored forms of values, errors and times.

const (
	maxErrorText    = 2000
	maxEncodedError = 16 << 10
)

// outcome is an encoded value or an error.
type outcome struct {
	Value   []byte
	Failure *failure
}

func (o outcome) known() bool { return len(o.Value) > 0 || o.Failure != nil }

type failure struct {
	Text    string
	Encoded []byte // empty if that was not possible
	Also    string // the code of a declared error that Encoded does not have
}

func failed(err error) outcome {
	f := &failure{Text: shorten(guard.ErrorText(err))}
	data, _ := itemcodec.Encode(err) // without it, the text remains
	if len(data) <= maxEncodedError {
		f.Encoded = data
		f.Also = errorchain.AlsoCode(err)
	} else {
		f.Encoded, _ = itemcodec.Encode(errclass.Also(errors.New(f.Text), errclass.NeutralLeaves(err)))
		f.Also = placeHooks.DeclaredCode(err)
	}
	return outcome{Failure: f}
}

// asCanceled returns the outcome of a canceled run. If that is an error, it must match ErrCanceled.
func (o outcome) asCanceled() outcome {
	if o.Failure == nil || errors.Is(o.Failure.err(), ErrCanceled) {
		return o
	}
	return failed(fmt.Errorf("%w: %s", ErrCanceled, o.Failure.Text))
}

func shorten(text string) string { return errorchain.Shorten(text, maxErrorText) }

func (f *failure) err() error {
	stored, err := itemcodec.Decode[error](f.Encoded)
	if err != nil || stored == nil {
		stored = errors.New(f.Text)
	}
	return errorchain.Also(stored, f.Also)
}

// final is err for the failure of a whole run. Whatever has caused it, waiting again gets the same error.
func (f *failure) final() error {
	err := f.err()
	return errclass.With(err, placeHooks.Classify(err).AsFinal().Encode())
}

func (f *failure) text() string {
	if f == nil {
		return ""
	}
	return f.Text
}

// encodeValue is itemcodec.Encode with a limit. what names v in an error.
func encodeValue[T any](what string, v T) ([]byte, error) {
	limit := codec.Limit{Bytes: maxValue, What: what}
	value := reflect.ValueOf(&v).Elem()
	if value.Type() != reflect.TypeFor[error]() {
		return codec.MarshalWithin(value, limit)
	}
	data, err := itemcodec.Encode(v) // it adds the class of the error
	if len(data) > maxValue {
		return nil, limit.Exceeded(value.Type())
	}
	return data, err
}

// checkResultType parks the run before a step has an effect that could not be recorded.
func (r *Run) checkResultType(e entry, t reflect.Type) {
	if _, err := codec.ValueType(t); err != nil {
		r.fault("step %q has not run, because its result, a %v, cannot be stored: %v", e.Name, t, err)
	}
}

// encode and decode park the run if they fail.
func encode[T any](r *Run, what string, v T) []byte {
	data, err := encodeValue("the value", v)
	if err != nil {
		r.fault("%s cannot be stored: %v", what, err)
	}
	return data
}

func decode[T any](r *Run, what string, data []byte) T {
	v, err := itemcodec.Decode[T](data)
	if err != nil {
		r.fault("%s does not fit its type in this build; restore the type, or use a new name: %v", what, err)
	}
	return v
}

// All stored times are Unix microseconds, or 0 for none.

func now() int64 { return time.Now().UnixMicro() }

// after returns the time at which d has passed. It rounds up, so that no wait ends early.
func after(d time.Duration) int64 {
	if d <= 0 {
		return now()
	}
	return time.Now().Add(d).Add(time.Microsecond - 1).UnixMicro()
}

func timeOf(t int64) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMicro(t).UTC()
}
