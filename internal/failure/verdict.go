// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"encoding/binary"
	"math"
	"time"
)

// Class says whose fault an error is. The numbers are stored.
type Class uint8

const (
	// Refusal is an answer that is meant for the client.
	Refusal Class = iota
	// Unavailable is the failure of something that the request needs, and that is expected to recover.
	Unavailable
	// Internal is an error that the program did not intend, and that needs a fix or an operator.
	Internal
)

// Doubt says whether a request that has failed may have taken effect, if it was delivered. The numbers are stored.
type Doubt uint8

const (
	// NoDoubt is for a request that has certainly had no effect.
	NoDoubt Doubt = iota
	// DoubtIfPassed is for a handler that has passed the error on, and may have done something before.
	DoubtIfPassed
	// AlwaysDoubt is for an unknown outcome.
	AlwaysDoubt
)

// Verdict is what an error means.
type Verdict struct {
	Class Class
	Doubt Doubt
	// Temporary says that the same request may succeed later, so the error is not stored as its answer.
	Temporary bool
	// Throttled says that the client should pause before it retries.
	Throttled bool
	// Permanent says that stored work is not retried. After, if it is not 0, says when it is, and that the error does
	// not count as a failure.
	Permanent bool
	After     time.Duration
	// Withheld says that the receiver of a post has not run its handler.
	Withheld bool
	// Text is what a client may see in place of the error's own text. For a Refusal it is usually "".
	Text string

	// The remaining fields do not travel.

	// Maybe says that the request may have taken effect. It follows from Doubt and from what the caller knows.
	Maybe bool
	// Flattened says that only the text of the error shows that it is one of I/O.
	Flattened bool
	// Private says that a [Declared] error is wrapped in a text that a client must not see.
	Private bool
}

func (v *Verdict) flags() [4]*bool {
	return [...]*bool{&v.Temporary, &v.Throttled, &v.Permanent, &v.Withheld}
}

// Encode returns the form in which a verdict travels: a byte each for the class, the doubt and the flags, then the
// delay in nanoseconds and the length of the text as varints, and the text.
func (v Verdict) Encode() []byte {
	var flags byte
	for i, set := range v.flags() {
		if *set {
			flags |= 1 << i
		}
	}
	b := []byte{byte(v.Class), byte(v.Doubt), flags}
	b = binary.AppendUvarint(b, uint64(v.After))
	b = binary.AppendUvarint(b, uint64(len(v.Text)))
	return append(b, v.Text...)
}

// Decode is the reverse of Encode. It ignores the flags and bytes that a later release may add.
func Decode(encoded string) (v Verdict, ok bool) {
	const header = 3
	if len(encoded) < header || Class(encoded[0]) > Internal || Doubt(encoded[1]) > AlwaysDoubt {
		return Verdict{}, false
	}
	v.Class, v.Doubt = Class(encoded[0]), Doubt(encoded[1])
	for i, flag := range v.flags() {
		*flag = encoded[2]&(1<<i) != 0
	}
	rest := []byte(encoded[header:])
	after, n := binary.Uvarint(rest)
	if n <= 0 || after > math.MaxInt64 {
		return Verdict{}, false
	}
	rest = rest[n:]
	length, n := binary.Uvarint(rest)
	if n <= 0 || length > uint64(len(rest)-n) {
		return Verdict{}, false
	}
	v.After, v.Text = time.Duration(after), string(rest[n:][:length])
	return v, true
}
