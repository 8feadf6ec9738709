// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"unsafe"

	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/turn"
)

// The scheduler's key of a turn.Wrapper depends on its value. The query of a call may be read only after the call has
// been claimed, so the envelope of a call has the key in word[1].

// maxWrappedKeys bounds the keys of one record, because the names come from other nodes. Further names share one.
const maxWrappedKeys = 256

// keyOfWrapper returns the key for a cast or a query of r. A message with a string is always in a box.
func (r *record) keyOfWrapper(box unsafe.Pointer) sched.Key {
	name := r.msg.pointer(box).(turn.Wrapper).WrappedName()
	if key, known := r.wrappedKeys.Load(name); known {
		return key.(sched.Key)
	}
	if name == "" || r.wrappedCount.Load() >= maxWrappedKeys {
		return r.turnKey
	}
	r.wrappedCount.Add(1)
	key, _ := r.wrappedKeys.LoadOrStore(name, sched.NewKey())
	return key.(sched.Key)
}

// callEnvelope returns the envelope of a call that the caller is about to send.
func callEnvelope(c *call, gen, size uint32) envelope {
	e := envelope{rec: c.rec, ptr: unsafe.Pointer(c), gen: gen, size: size}
	if c.rec.wraps {
		e.word[1] = uint64(c.rec.keyOfWrapper(c.query.ptr))
	}
	return e
}

// wrappedKey returns the key of an envelope whose record wraps.
func (e *envelope) wrappedKey() sched.Key {
	if e.rec.kind == kindCall {
		return sched.Key(e.word[1])
	}
	return e.rec.keyOfWrapper(e.ptr)
}

// queuedType is typeName with the name of a wrapped message, as in "post shop.Render".
func (e *envelope) queuedType() string {
	if e.rec.wraps {
		want := e.wrappedKey()
		for name, key := range e.rec.wrappedKeys.Range {
			if key == want {
				return e.rec.name + " " + name.(string)
			}
		}
	}
	return e.rec.typeName(e)
}
