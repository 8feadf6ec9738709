// SPDX-License-Identifier: Apache-2.0

package placehook

import "github.com/banyan-go/banyan/internal/turn"

// RequestID identifies a request with an idempotency key.
type RequestID struct {
	// Key and User are its name. The keys of different users do not affect each other.
	Key, User string
	// Digest stands for its content, and is the same in every build.
	Digest string
	// Option is the key that the route would pass with service.Once or service.OnceFor.
	Option turn.Key
}
