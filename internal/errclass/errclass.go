// SPDX-License-Identifier: Apache-2.0

package errclass

import "sync/atomic"

// Slot is embedded, under an unexported name, in the errors that stand for one of another node. It adds no method to
// their public API.
type Slot struct{ class string }

func (s *Slot) slot() *Slot { return s }

type carrier interface{ slot() *Slot }

// Set attaches a class to an error that has just been decoded. It does nothing if err has no [Slot].
func Set(err error, class []byte) {
	if c, ok := err.(carrier); ok {
		c.slot().class = string(class)
	}
}

// Get reports whether err itself has a [Slot], and returns its class. That is "" if the sender gave none.
func Get(err error) (class string, remote bool) {
	c, ok := err.(carrier)
	if !ok {
		return "", false
	}
	return c.slot().class, true
}

var classifier atomic.Pointer[func(error) []byte]

// SetClassifier sets the function behind [Of]. Package place calls it when the program starts, since only it knows the
// errors of all layers.
func SetClassifier(f func(error) []byte) { classifier.Store(&f) }

// Of returns the class of an error, or nil in a program without a classifier.
func Of(err error) []byte {
	if f := classifier.Load(); f != nil {
		return (*f)(err)
	}
	return nil
}
