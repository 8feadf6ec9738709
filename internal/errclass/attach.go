// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

// Slot holds the class of an unexported error type that stands for an error of another node. Embed it.
type Slot struct{ class string }

func (s *Slot) slot() *Slot { return s }

type carrier interface{ slot() *Slot }

// field points to the class of err. It returns nil unless err stands for an error of another node.
func field(err error) *string {
	if e, ok := err.(carrier); ok {
		return &e.slot().class
	}
	return friend.Of[banyan.Node]().ErrorClass(err)
}

// Set attaches a class to an error that has just been decoded. It does nothing unless err stands for an error of
// another node, or is a panic.
func Set(err error, class []byte) {
	if f := field(err); f != nil {
		*f = string(class)
	} else if p, ok := err.(*banyan.PanicError); ok && p != nil && p.Err == nil {
		setPanicValue(p, class)
	}
}

// With returns an error that wraps err, and whose class overrides that of err.
func With(err error, class []byte) error { return &reclassified{err, Slot{string(class)}} }

type reclassified struct {
	error
	Slot
}

func (e *reclassified) Unwrap() error { return e.error }

// Get reports whether err itself stands for an error of another node, and returns its class. That is "" if the sender
// gave none.
func Get(err error) (class string, remote bool) {
	if f := field(err); f != nil {
		return *f, true
	}
	return "", false
}

// HasVerdict reports whether err itself has come with a verdict. An exit reason has only leaves.
func HasVerdict(err error) bool {
	class, _ := Get(err)
	return class != "" && !strings.HasPrefix(class, noVerdict)
}
