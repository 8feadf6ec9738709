// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
)

var classifier atomic.Pointer[func(error) []byte]

// SetClassifier sets the function behind [Of]. Package place calls it when the program starts, since only it knows the
// errors of all layers.
func SetClassifier(f func(error) []byte) { classifier.Store(&f) }

// Of returns the class of an error. In a program without a classifier, it returns nil for a refusal.
func Of(err error) (class []byte) {
	if f := classifier.Load(); f != nil {
		return (*f)(err)
	}
	_ = guard.Call(func() { class = withoutClassifier(failure.Usable(err)) }) // a method of err may panic
	return class
}

// withoutClassifier tells a router or a service on another node whether an error is the fault of the server.
func withoutClassifier(err error) []byte {
	v := failure.Verdict{Temporary: true, Doubt: failure.AlwaysDoubt}
	v.Class = ClassOf(err)
	switch v.Class {
	case failure.Unavailable:
		v.Text = failure.TextUnavailable
	case failure.Internal:
		v.Text = failure.TextInternal
	default:
		return nil
	}
	return v.Encode()
}

// ClassOf says whose fault an error is, without a classifier. A verdict that has come with the error stands.
func ClassOf(err error) failure.Class {
	if failure.Find[*failure.Declared](err) != nil {
		return failure.Refusal
	}
	for cause := range failure.Causes(err) {
		class, _ := Get(cause)
		if verdict, ok := failure.Decode(class); ok {
			return verdict.Class
		}
	}
	return failure.OfLocal(err)
}
