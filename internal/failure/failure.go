// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
)

// Declared is an error of service.Error.
type Declared struct {
	Status int
	Text   string
}

func (e *Declared) Error() string { return e.Text }

// Temporary reports whether the status asks the client to retry.
func (e *Declared) Temporary() bool {
	const tooManyRequests, unavailable = 429, 503 // a program with only a router need not link net/http
	return e.Status == tooManyRequests || e.Status == unavailable
}

// Public returns err with a text for clients, which travels in its verdict. It is for those of Banyan's own refusals
// whose code does not say enough.
func Public(err error, text string) error { return &publicError{err, text} }

// PublicText returns the text that [Public] has added to the chain of err, or "".
func PublicText(err error) string {
	if public, ok := errors.AsType[*publicError](err); ok {
		return public.text
	}
	return ""
}

type publicError struct {
	error
	text string
}

func (e *publicError) Unwrap() error { return e.error }

// Mark gives an error a class. It also follows the text of the error, for logs and for Erlang.
type Mark string

// The marks are stored in receipts, and must not change.
const (
	MarkTemporary   Mark = " [banyan:temporary]"   // by the program
	MarkUnavailable Mark = " [banyan:unavailable]" // by Banyan
	MarkInternal    Mark = " [banyan:internal]"    // likewise
)

// Wrap returns err with the mark.
func (m Mark) Wrap(err error) error { return &marked{err, m} }

// On reports whether err wraps a result of Wrap.
func (m Mark) On(err error) bool { return anyCause(err, m.Made) }

// Made reports whether err itself is a result of Wrap.
func (m Mark) Made(err error) bool {
	e, ok := err.(*marked)
	return ok && e.mark == m
}

type marked struct {
	err  error
	mark Mark
}

func (e *marked) Error() string { return e.err.Error() + string(e.mark) }
func (e *marked) Unwrap() error { return e.err }

// Causes yields err and all errors that it wraps, outermost first. Unlike errors.As, it also finds those that a
// banyan.NestedError hides.
func Causes(err error) iter.Seq[error] {
	return func(yield func(error) bool) {
		anyCause(err, func(e error) bool { return !yield(e) })
	}
}

// Find returns the first of the Causes that has the type E, or zero.
func Find[E error](err error) (found E) {
	anyCause(err, func(e error) (ok bool) {
		found, ok = e.(E)
		return ok
	})
	return found
}

// anyCause reports whether f holds for err or an error that it wraps.
func anyCause(err error, f func(error) bool) bool {
	if err == nil {
		return false
	}
	return f(err) || slices.ContainsFunc(Wrapped(err), func(cause error) bool { return anyCause(cause, f) })
}

// Wrapped returns the errors that err wraps directly. Some may be nil.
func Wrapped(err error) []error {
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		return []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		return e.Unwrap()
	case *banyan.NestedError: // it has no Unwrap
		return []error{e.Err}
	}
	return nil
}

var errProbe = errors.New("no error matches this one")

// Usable returns an error of the program, or a PanicError in its place if errors.Is would panic or never return. The
// usual cause is a nil pointer in an error.
func Usable(err error) error {
	if err == nil {
		return nil
	}
	err = friend.Of[banyan.Node]().FiniteError(err)
	if guard.Call(func() { _ = errors.Is(err, errProbe) }) != nil { // it calls each Unwrap and Is
		return &banyan.PanicError{Value: fmt.Sprintf("invalid error of type %T: it has a nil pointer", err)}
	}
	return err
}

// ErrOffline is registry.ErrOffline. Stored work that gets it waits.
var ErrOffline error = &Declared{Status: 503, Text: "the client is not connected"}
