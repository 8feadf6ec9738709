// SPDX-License-Identifier: Apache-2.0

package typereg

import "sync/atomic"

// TermCodec converts values by the rules of the wire.
type TermCodec struct {
	// Generic returns the term of v, without Go types of the program.
	Generic func(v any) (any, error)
	// StructName returns the __struct__ of a map, or "".
	StructName func(t any) string
	// Into stores v in what into points to, as if it had been sent. env is the receiving node.
	Into func(v, into, env any) error
	// Copy is Into for a value that is sent to a Go node: the values in interfaces keep their types.
	Copy func(v, into, env any) error
	// Strictly is Into, except that a key which is not a field of its struct is an error.
	Strictly func(v, into, env any) error
	// Text prints a term for an error message.
	Text func(t any) string
	// NeedsHints reports whether a message has hints. If typed is set, v points to it.
	NeedsHints func(v any, typed bool) bool
}

// Terms is set by package etf. It is nil in a program that does not use terms.
var Terms atomic.Pointer[TermCodec]

// MatchError reports whether the class of an error from another node has target among its leaves. Package errclass
// replaces it when the program starts.
var MatchError = func(class string, target error) bool { return false }
