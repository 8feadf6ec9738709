// SPDX-License-Identifier: Apache-2.0

package shm

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

const (
	// SlotSize takes a fragment of 64 KiB, and the control term that the first one has beside that.
	SlotSize = 68 << 10
	// Slots is how many a ring has. It is a power of two, so that counts may wrap around.
	Slots = 32

	headerSize = 4 << 10
	ringSize   = headerSize + Slots*SlotSize
)

// memory is a mapped ring: a header, and the slots.
type memory []byte

// header is what both ends know of each other. Each field has one writer, and a cache line of its own.
type header struct {
	taken  atomic.Uint32 // how many slots the reader has released, ever
	_      [124]byte
	wakeAt atomic.Uint32 // the value of taken at which the writer is to be woken
}

func (m memory) header() *header { return (*header)(unsafe.Pointer(&m[0])) }

// slot gives the slot that is used after count others.
func (m memory) slot(count uint32) []byte { return m[headerSize+count%Slots*SlotSize:][:SlotSize] }

// Writer fills slots. One goroutine at a time may use it; Close may be called from any.
type Writer struct {
	wakeup *os.File // an eventfd
	buf    [8]byte  // what is read from it
	filled uint32   // how many slots, ever

	mu     sync.Mutex
	memory memory // guarded by mu; nil: closed
}

// Wait returns at once if at most most slots are in use. Else it waits until only resume are, the deadline has come,
// or the Writer is closed. The zero time is no deadline. The reader must have been told of all filled slots.
func (w *Writer) Wait(most, resume int, deadline time.Time) {
	for ; w.mustSleep(most, resume); most = resume {
		if w.wakeup.SetReadDeadline(deadline) != nil {
			return
		}
		if _, err := w.wakeup.Read(w.buf[:]); err != nil {
			return
		}
	}
}

// mustSleep reports whether more than most slots are in use. The reader will wake the writer then, at resume.
func (w *Writer) mustSleep(most, resume int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.memory == nil || w.used() <= uint32(most) {
		return false
	}
	w.memory.header().wakeAt.Store(w.filled - uint32(resume))
	return w.used() > uint32(most) // the reader may have passed wakeAt before it was stored
}

// used is how many slots are in use. Call with mu held, before Close.
func (w *Writer) used() uint32 { return w.filled - w.memory.header().taken.Load() }

// Put copies the parts into the next slot. It reports false if they do not fit, no slot is free, or the Writer is
// closed.
func (w *Writer) Put(parts ...[]byte) bool {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if size > SlotSize || w.memory == nil || w.used() >= Slots {
		return false
	}
	slot := w.memory.slot(w.filled)
	for _, p := range parts {
		slot = slot[copy(slot, p):]
	}
	w.filled++
	return true
}

// Close ends a Wait and gives up the memory. The reader can still take what is in it.
func (w *Writer) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.memory != nil {
		unmap(w.memory)
		w.memory = nil
		w.wakeup.Close()
	}
}

// Reader takes slots in the order in which they were filled. One goroutine at a time may use it.
type Reader struct {
	memory memory
	wakeup int    // the writer's eventfd; Go's poller does not watch it here
	taken  uint32 // how many slots, ever
}

// Peek gives the first n bytes of the next slot. They are valid until Release. Copy them before you look at them: a
// faulty writer could change them meanwhile.
func (r *Reader) Peek(n int) ([]byte, error) {
	if n < 0 || n > SlotSize {
		return nil, fmt.Errorf("%d bytes in a slot of %d", n, SlotSize)
	}
	return r.memory.slot(r.taken)[:n:n], nil
}

// Release gives the slot back to the writer.
func (r *Reader) Release() {
	r.taken++
	h := r.memory.header()
	if h.taken.Store(r.taken); h.wakeAt.Load() == r.taken {
		wake(r.wakeup)
	}
}

// Close gives up the memory. No other call may follow.
func (r *Reader) Close() {
	unmap(r.memory)
	closeFD(r.wakeup)
	r.memory, r.wakeup = nil, -1
}
