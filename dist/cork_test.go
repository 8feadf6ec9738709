// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/scalar"
)

// Only the casts of a long stream are held back, and not for long.
func TestCork(t *testing.T) {
	banyan.RegisterCast[stroke]("alike_stroke")
	layout := scalar.Of(reflect.TypeFor[stroke]())
	streamer, other, to := banyan.PID{Node: "a@h", ID: 7}, banyan.PID{Node: "a@h", ID: 8}, banyan.PID{Node: "b@h", ID: 7}
	cast := func(l *link, from banyan.PID) {
		l.EndCast(layout.Append(l.BeginCast(&from, &to, "", layout, 22), unsafe.Pointer(&stroke{})))
	}
	// written plays the writer, if that was woken.
	written := func(l *link) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.asleep {
			return false
		}
		<-l.wake
		l.q.small, l.asleep = l.q.small[:0], true
		return true
	}
	for why, end := range map[string]func(*link){
		"time has passed":        func(*link) { <-time.After(corkTime + 1) },
		"another process casts":  func(l *link) { cast(l, other) },
		"something else is sent": func(l *link) { push(t, l, text(streamer, to, 1)) },
		"the peer has answered":  func(l *link) { l.bytesIn.Add(1); cast(l, streamer) },
		"half of the buffer is full": func(l *link) {
			for len(l.q.small) < l.q.limit/2 {
				cast(l, streamer)
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, sent := heldLink(), 0
			l.direct, l.asleep, l.writing, l.q.limit = &direct{}, true, false, 4<<10
			l.crowded = 1 << 30 // no sender writes himself
			for cast(l, streamer); sent < corkAfter; cast(l, streamer) {
				if sent += len(l.q.small); !written(l) {
					t.Fatalf("held back after %d bytes", sent)
				}
			}
			if written(l) {
				t.Fatal("a long stream is not held back")
			}
			if end(l); !written(l) {
				t.Errorf("still held back, although %s", why)
			}
		})
	}
}

// Goroutines that are no process send under one ID. The stream of one does not hold back another.
func TestCorkTellsGoroutinesApart(t *testing.T) {
	var c cork
	c.from(outsider, 0)
	c.streamed = corkAfter
	if c.from(outsider, 0); c.streamed == 0 {
		t.Fatal("a goroutine has ended its own stream")
	}
	done := make(chan struct{})
	go func() { c.from(outsider, 0); close(done) }()
	if <-done; c.streamed != 0 && goid.Supported {
		t.Error("another goroutine's cast is part of the stream")
	}
}
