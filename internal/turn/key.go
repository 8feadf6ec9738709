// SPDX-License-Identifier: Apache-2.0

package turn

// Key is an idempotency key. The runtime passes it from a call's options to the [Stamper].
type Key struct {
	ID string // "" for none
	// Request describes what the key was sent with, or is nil.
	Request Request
	// OfUser says that ID is scoped to a user.
	OfUser bool
}

// Keyed is a call option that sets a Key.
type Keyed interface{ IdempotencyKey() Key }

// Request is the request of a client, which may cause several calls.
type Request interface {
	// Fingerprint identifies the request and, within it, the message with this digest to this destination. It is ""
	// if the request cannot be identified.
	Fingerprint(destination, digest string) string
	// Identity is the same for the repeats of the request, and differs for others. ofUser is Key.OfUser.
	Identity(ofUser bool) string
}
