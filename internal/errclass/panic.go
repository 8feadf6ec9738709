// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
)

// The term of a panic has no code, so all sentinels of its value are leaves. They may include one code of the runtime:
// within a PanicError, that says nothing about the call at hand.

// panicIn returns the panic in the chain of err, if its value is an error.
func panicIn(err error) (p *banyan.PanicError) {
	_ = guard.Call(func() { p = failure.Find[*banyan.PanicError](failure.Usable(err)) }) // a method of err may panic
	if p == nil || p.Err == nil {
		return nil
	}
	return p
}

// leavesOfPanic returns the leaves of an error that is or wraps p.
func leavesOfPanic(err error, p *banyan.PanicError) (leaves Leaves) {
	if code, _, ok := banyan.ErrorCode(p.Err); ok {
		leaves.add(kindCode, code)
	}
	for kind, name := range leavesOf(err, nil).all() {
		leaves.add(kind, name)
	}
	return leaves
}

// panicValue stands for the error with which a process of another node has panicked.
type panicValue struct {
	text      string
	sentinels []error
	Slot
}

func (e *panicValue) Error() string   { return e.text }
func (e *panicValue) Unwrap() []error { return e.sentinels }

// setPanicValue gives a panic that has just been decoded the value that the leaves of a class describe.
func setPanicValue(p *banyan.PanicError, class []byte) {
	leaves, _ := split(string(class))
	if leaves == "" {
		return
	}
	value := &panicValue{text: p.Value, Slot: Slot{string(leaves.after([]byte(noVerdict)))}}
	for kind, name := range leaves.all() {
		if kind != kindCode {
			continue
		}
		// A caller would take these two for the outcome of its own call: see banyan.NestedError.
		if err, ok := banyan.ErrorByCode(name); ok && err != banyan.ErrNotDelivered && err != banyan.ErrDied {
			value.sentinels = append(value.sentinels, err)
		}
	}
	p.Err = value
}
