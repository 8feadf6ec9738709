// SPDX-License-Identifier: Apache-2.0

package badrow

import "context"

type skipKey[K any] struct{}

// Skipping returns a context under which Follow and Fetch of a table omit a row whose value cannot be decoded, and
// pass it to skip. Follow does that right before the call that would have had the row, on the same goroutine.
func Skipping[K any](ctx context.Context, skip func(key K, err error)) context.Context {
	return context.WithValue(ctx, skipKey[K]{}, skip)
}

// Skip passes a row to the function of Skipping, and reports whether ctx has one.
func Skip[K any](ctx context.Context, key K, err error) bool {
	skip, ok := ctx.Value(skipKey[K]{}).(func(K, error))
	if ok {
		skip(key, err)
	}
	return ok
}
