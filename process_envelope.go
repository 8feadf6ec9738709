// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"sync"
	"unsafe"

	"github.com/banyan-go/banyan/internal/guard"
)

// envelope is one queued message, held by value in the mailbox.
type envelope struct {
	rec  *record        // nil: taken back (a flushed Down), skip it
	ptr  unsafe.Pointer // the *call of a call, the value of an info (see infoEnvelope), the boxed message of a cast; nil if it rides in word
	word [2]uint64      // a message without pointers of up to 16 bytes
	gen  uint32         // of the call; of a cast, see timerCast
	size uint32         // bytes charged to the mailbox
}

// set is *e = *from in words of the size in which they were just written: larger ones would have to wait for that.
func (e *envelope) set(from *envelope) {
	e.rec, e.ptr = from.rec, from.ptr
	e.word[0], e.word[1] = from.word[0], from.word[1]
	e.gen, e.size = from.gen, from.size
}

// buffer holds envelopes in order. The mailbox swaps whole buffers, so that its lock is taken once a batch.
//
// The batch that a server works on stays as it is until the server lets go of it, or of parts, with its mu held. So whoever
// kills the process finds the calls in it, also while a handler does not return.
type buffer struct {
	env   []envelope
	pos   int // the next to be handled; the runner's own
	freed int // all before that one are zero; likewise

	gaps  int        // zero envelopes; counted only in Self.outer
	downs *downIndex // nil until findDown needs it
	skips *skips     // nil until scanSkipping needs it
}

// bufferPool keeps buffers of idle processes: at rest a mailbox holds none.
var bufferPool = sync.Pool{New: func() any { return &buffer{env: make([]envelope, 0, 16)} }}

// add puts a message behind the others.
func (b *buffer) add(e *envelope) {
	n := len(b.env)
	if n == cap(b.env) {
		b.env = append(b.env, *e)
		return
	}
	b.env = b.env[:n+1]
	b.env[n].set(e)
}

const keepEnvelopes = 8192 // larger buffers go to the garbage collector

func newBuffer() *buffer { return bufferPool.Get().(*buffer) }

// recycle gives a buffer back; its envelopes must be zero already, so that no message is kept alive.
func (b *buffer) recycle() {
	if cap(b.env) > keepEnvelopes {
		return
	}
	b.env, b.pos, b.freed = b.env[:0], 0, 0
	b.downs, b.skips = nil, nil
	bufferPool.Put(b)
}

// free is recycle for a batch that was handled, and that nobody else can see any more; nil if there was none.
func (b *buffer) free() {
	if b != nil {
		clear(b.env[b.freed:])
		b.recycle()
	}
}

// letGo drops what was handled. With the mu of the server held, by its runner.
func (b *buffer) letGo() {
	clear(b.env[b.freed:b.pos])
	b.freed = b.pos
}

// close closes the gaps between the n messages of a save queue, or of Self.outer.
func (b *buffer) close(n int) {
	left := b.env[:0]
	if n < cap(b.env)/8 && cap(b.env) > keepEnvelopes {
		left = make([]envelope, 0, 2*n)
	}
	for _, e := range b.env[b.pos:] {
		if e.rec != nil {
			left = append(left, e)
		}
	}
	clear(b.env[min(len(left), len(b.env)):])
	b.env, b.pos = left, 0
	b.gaps = 0
	b.downs, b.skips = nil, nil
}

// calls gives the calls of a batch. With the mu of the server held.
func (b *buffer) calls() (list []envelope) {
	for _, e := range b.env {
		if e.rec != nil && e.rec.kind == kindCall {
			list = append(list, e)
		}
	}
	return list
}

// cloneFailed makes a panic of a Clone method an error of this package.
func cloneFailed(err error) error {
	if p, ok := err.(*guard.PanicError); ok {
		return soundReason(&PanicError{Value: p.Error(), Stack: p.Stack, Err: p.Err})
	}
	return err
}
