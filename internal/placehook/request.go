// SPDX-License-Identifier: Apache-2.0

package placehook

import "github.com/banyan-go/banyan/internal/turn"

// RequestID identifies a request with an idempotency key.
type RequestID struct {
	// User scopes its key. The keys of different users do not affect each other.
	User string
	// Digest stands for its content, and is the same in every build.
	Digest string
	// Option is the key that the route would pass with service.Once or service.OnceFor.
	Option turn.Key
	// OnBody is nil if Digest covers the body. Otherwise it is called once, with a function that compares the hash of
	// the whole body with that of an earlier run. It returns the error of that function if the hash is known already.
	OnBody func(compare func(hash string) error) error
}
