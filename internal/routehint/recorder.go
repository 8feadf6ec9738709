// SPDX-License-Identifier: Apache-2.0

package routehint

import (
	"context"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/term"
)

// Recorder remembers the first entity of a request. It is safe for concurrent use.
type Recorder struct {
	first atomic.Pointer[Locator]
}

// Locator returns the node that holds an entity now, or false if none is known. It must not block.
type Locator func() (term.Atom, bool)

type recorderKey struct{}

// used is set with the first recorder. Until then, calls do not search their contexts for one.
var used atomic.Bool

// With returns a context with a new recorder.
func With(ctx context.Context) (context.Context, *Recorder) {
	if !used.Load() { // a store for each request would contend with the loads of all calls
		used.Store(true)
	}
	r := new(Recorder)
	return context.WithValue(ctx, recorderKey{}, r), r
}

// From returns the recorder of ctx, or nil.
func From(ctx context.Context) *Recorder {
	if !used.Load() {
		return nil
	}
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	return r
}

// Record remembers an entity, unless another one was recorded before.
func (r *Recorder) Record(locate Locator) { r.first.CompareAndSwap(nil, &locate) }

// Holder returns the node of the recorded entity. It looks the node up now, because the entity may have moved during
// the call. It reports false if no entity was recorded, or its node is unknown.
func (r *Recorder) Holder() (term.Atom, bool) {
	locate := r.first.Load()
	if locate == nil {
		return "", false
	}
	return (*locate)()
}
