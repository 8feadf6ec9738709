// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"net/http"
	"strings"

	"github.com/banyan-go/banyan"
)

// Class says whose fault an error is.
type Class uint8

const (
	// Refusal is an answer that is meant for the client.
	Refusal Class = iota
	// Unavailable is the failure of something that the request needs, and that is expected to recover.
	Unavailable
	// Internal is an error that the program did not intend, and that needs a fix or an operator.
	Internal
)

// Verdict is what an error means.
type Verdict struct {
	Class Class
	// Temporary says that the same request may succeed later, so the error is not stored as its answer.
	Temporary bool
	// Maybe says that the request may have taken effect.
	Maybe bool
	// Throttled says that the client should pause before it retries.
	Throttled bool
	// Text is what a client may see of an error that is not a Refusal.
	Text string
}

// Declared is an error of service.Error.
type Declared struct {
	Status int
	Text   string
}

func (e *Declared) Error() string { return e.Text }

// Temporary reports whether the status asks the client to retry.
func (e *Declared) Temporary() bool {
	return e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable
}

// Mark follows the text of an error, and so survives wrapping, the wire, receipts and nodes of earlier releases.
type Mark string

// The marks are stored in receipts, and must not change.
const (
	MarkTemporary   Mark = " [banyan:temporary]"   // by the program
	MarkUnavailable Mark = " [banyan:unavailable]" // an I/O error that only its type gives away
	MarkInternal    Mark = " [banyan:internal]"    // likewise
)

// Wrap returns err with the mark.
func (m Mark) Wrap(err error) error { return &marked{err, m} }

// On reports whether err, whose text is given, has the mark.
func (m Mark) On(err error, text string) bool {
	return strings.Contains(text, string(m)) || anyCause(err, func(e error) bool {
		inner, ok := e.(*marked)
		return ok && inner.mark == m
	})
}

var unmarker = strings.NewReplacer(string(MarkTemporary), "", string(MarkUnavailable), "", string(MarkInternal), "")

// Unmarked returns the text of an error without marks.
func Unmarked(text string) string { return unmarker.Replace(text) }

type marked struct {
	err  error
	mark Mark
}

func (e *marked) Error() string { return e.err.Error() + string(e.mark) }
func (e *marked) Unwrap() error { return e.err }

// anyCause reports whether f holds for err or an error that it wraps.
func anyCause(err error, f func(error) bool) bool {
	if err == nil {
		return false
	}
	if f(err) {
		return true
	}
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		return anyCause(e.Unwrap(), f)
	case interface{ Unwrap() []error }:
		for _, cause := range e.Unwrap() {
			if anyCause(cause, f) {
				return true
			}
		}
	case *banyan.NestedError: // it has no Unwrap
		return anyCause(e.Err, f)
	}
	return false
}
