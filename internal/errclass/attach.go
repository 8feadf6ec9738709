// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"runtime"
	"sync"
	"weak"

	"github.com/banyan-go/banyan"
)

// Slot holds the class of an unexported error type that stands for an error of another node. Embed it.
type Slot struct{ class string }

func (s *Slot) slot() *Slot { return s }

type carrier interface{ slot() *Slot }

// The exported error types cannot have a Slot: released programs compare them, and build them without field names.
var (
	remoteErrors weakTable[banyan.RemoteError]
	termErrors   weakTable[banyan.TermError]
)

// Set attaches a class to an error that has just been decoded. It does nothing unless err stands for an error of
// another node.
func Set(err error, class []byte) {
	switch e := err.(type) {
	case carrier:
		e.slot().class = string(class)
	case *banyan.RemoteError:
		remoteErrors.set(e, string(class))
	case *banyan.TermError:
		termErrors.set(e, string(class))
	}
}

// Get reports whether err itself stands for an error of another node, and returns its class. That is "" if the sender
// gave none.
func Get(err error) (class string, remote bool) {
	switch e := err.(type) {
	case carrier:
		return e.slot().class, true
	case *banyan.RemoteError:
		return remoteErrors.get(e), true
	case *banyan.TermError:
		return termErrors.get(e), true
	}
	return "", false
}

// weakTable holds the class of an error until the error is garbage collected.
type weakTable[E any] struct {
	classes sync.Map // from weak.Pointer[E] to string
}

func (t *weakTable[E]) set(err *E, class string) {
	if err == nil || class == "" {
		return
	}
	key := weak.Make(err)
	t.classes.Store(key, class)
	runtime.AddCleanup(err, t.forget, key)
}

func (t *weakTable[E]) forget(key weak.Pointer[E]) { t.classes.Delete(key) }

func (t *weakTable[E]) get(err *E) string {
	stored, _ := t.classes.Load(weak.Make(err))
	class, _ := stored.(string)
	return class
}
