// SPDX-License-Identifier: Apache-2.0

package scalar

import "github.com/banyan-go/banyan/internal/term"

// Link is a link to another node that takes casts of scalar records straight into its buffer.
type Link interface {
	// BeginCast locks the link and returns its buffer, which ends with a cast up to the record's tag. The caller
	// appends at most size bytes of fields, and calls EndCast. The cast is for name, or for to if name is empty.
	//
	// nil: the link is not locked, and the cast must be sent as any other signal.
	BeginCast(from, to *term.PID, name term.Atom, record *Layout, size int) []byte
	// EndCast takes the buffer back, and unlocks the link.
	EndCast(buffer []byte)
}
