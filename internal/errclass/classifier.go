// SPDX-License-Identifier: Apache-2.0

package errclass

import "sync/atomic"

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
