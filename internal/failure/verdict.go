// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/banyan-go/banyan"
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

// The texts for clients about a failure of which nothing more is known.
const (
	TextUnavailable = "the service is unavailable"
	TextInternal    = "internal error"
)

// Doubt says whether a request that has failed may have taken effect. The numbers are ordered, and stored.
type Doubt uint8

const (
	// NoDoubt is for a request that has certainly had no effect.
	NoDoubt Doubt = iota
	// DoubtIfPassed is for a handler that has passed the error on, and may have done something before.
	DoubtIfPassed
	// AlwaysDoubt is for an unknown outcome.
	AlwaysDoubt
)

// Verdict answers four independent questions about an error.
type Verdict struct {
	// Report says what to tell a client.
	Report
	// Temporary says that the same request may succeed later, so the error is not stored as its answer.
	Temporary bool
	// Final says that the error is the outcome of finished work. Its causes then do not make it temporary.
	Final bool
	// Doubt says whether the attempt may have taken effect.
	Doubt Doubt
	// Directive says when to retry stored work.
	Directive
}

// Report decides the HTTP status and the text of an error.
type Report struct {
	Class Class
	// Throttled says that the client should pause before it retries.
	Throttled bool
	// Text is what a client may see. It is "" for an error of the program.
	Text string
	// Code names the [Declared] error in the chain, or is "". The error itself may travel under another code.
	Code string
	// Exit says that a handler has passed on the exit of a process. Such an error matches the exit reason, which may be
	// the fault of another message.
	Exit bool

	// Maybe is Doubt for the call that has returned the error, less what the caller knows to be rolled back. It does
	// not travel.
	Maybe bool
}

// Directive overrides the retry policy of stored work. It is zero for an ordinary failure.
type Directive struct {
	// Permanent ends the retries.
	Permanent bool
	// After, if it is not 0, is the time until the next attempt.
	After time.Duration
	// OtherBuild says that a node does not know a message or a type.
	OtherBuild bool
}

func (v *Verdict) flags() [7]*bool {
	var reserved bool // stored verdicts may have this bit set
	return [...]*bool{&v.Temporary, &v.Throttled, &v.Permanent, &reserved, &v.OtherBuild, &v.Exit, &v.Final}
}

// Encode returns the form in which a verdict travels: a byte each for the class, the doubt and the flags, then the
// delay in nanoseconds and the length of the text as varints, the text, and if there is a code its length and bytes.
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
	b = append(b, v.Text...)
	if v.Code != "" {
		b = append(binary.AppendUvarint(b, uint64(len(v.Code))), v.Code...)
	}
	return b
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
	rest = rest[n:][length:]
	if length, n := binary.Uvarint(rest); n > 0 && length <= uint64(len(rest)-n) {
		v.Code = string(rest[n:][:length])
	}
	return v, true
}

// InDoubt reports whether the attempt that has returned the error may have taken effect.
func (v Verdict) InDoubt() bool { return v.Doubt != NoDoubt }

// AsFinal returns the verdict on the same error as the outcome of finished work, which no retry can change.
func (v Verdict) AsFinal() Verdict {
	if v.Class == Unavailable {
		v.Class, v.Text = Internal, TextInternal
	}
	v.Final = true
	v.Temporary, v.Throttled = false, false
	v.Directive = Directive{Permanent: true}
	return v
}

// Join returns the verdict on two errors together. Of two directives, that of v applies.
func (v Verdict) Join(other Verdict) Verdict {
	exit := v.Exit || other.Exit
	if other.Class > v.Class || v.Report == (Report{}) {
		v.Report = other.Report
	}
	v.Exit = exit
	v.Temporary = v.Temporary || other.Temporary
	v.Final = v.Final || other.Final
	v.Doubt = max(v.Doubt, other.Doubt)
	v.Directive = cmp.Or(v.Directive, other.Directive)
	return v
}

// Declared returns the error of service.Error that decides the status of err, or nil. v is the verdict on err.
func (v Verdict) Declared(err error) *Declared {
	if declared, ok := errors.AsType[*Declared](err); ok {
		return declared
	}
	named, _ := banyan.ErrorByCode(v.Code)
	declared, _ := named.(*Declared)
	return declared
}
