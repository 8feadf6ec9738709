// SPDX-License-Identifier: Apache-2.0

package pressure

import (
	"context"
	"time"
)

type arrivalKey struct{}

// WithArrival records when a connection reached the node. Under pressure, that is long before it is accepted.
func WithArrival(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, arrivalKey{}, at)
}

// Arrival returns the time of WithArrival, or else the current time.
func Arrival(ctx context.Context) time.Time {
	if at, ok := ctx.Value(arrivalKey{}).(time.Time); ok {
		return at
	}
	return time.Now()
}
