// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/internal/guard"
)

// maxErrorDepth bounds the chain of an error, which is endless if the error wraps itself.
const maxErrorDepth = 10_000

// finite returns err, or a PanicError in its place if errors.Is would never return.
func finite(err error) error {
	if err == nil {
		return nil
	}
	endless := false
	_ = guard.Call(func() { endless = isDeeper(err, maxErrorDepth) }) // a panic also ends errors.Is
	if endless {
		return &PanicError{Value: fmt.Sprintf("invalid error of type %T: it wraps itself", err)}
	}
	return err
}

// isDeeper reports whether the chain of err has more than depth levels.
func isDeeper(err error, depth int) bool {
	if depth == 0 {
		return true
	}
	switch e := err.(type) {
	case *ProcessError: // its Unwrap calls finite
		return isDeeper(e.Reason, depth-1)
	case *NestedError: // it has no Unwrap
		return isDeeper(e.Err, depth-1)
	case interface{ Unwrap() error }:
		return isDeeper(e.Unwrap(), depth-1)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), func(cause error) bool { return isDeeper(cause, depth-1) })
	}
	return false
}
