// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"errors"

	"github.com/banyan-go/banyan"
)

// An encoded error has one code of banyan.RegisterError, and is dropped if it is too long. Stored work keeps the code
// of the program's own error apart, so that neither an expiry nor a long text hides it.

type alsoError struct {
	error
	code string
}

func (e alsoError) Unwrap() error { return e.error }

func (e alsoError) Is(target error) bool {
	registered, ok := banyan.ErrorByCode(e.code)
	return ok && errors.Is(registered, target)
}

// Also returns err, which then also matches the error that is registered with code. code may be "".
func Also(err error, code string) error {
	if code == "" {
		return err
	}
	return alsoError{err, code}
}

// AlsoCode returns the code that [Also] has added to the chain of err, or "".
func AlsoCode(err error) string {
	also, _ := errors.AsType[alsoError](err)
	return also.code
}
