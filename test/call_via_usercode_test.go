// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// openTrials is a hedging Via that counts the trials which have not ended.
type openTrials struct {
	to   labRef
	open int
}

func (v *openTrials) Resolve(context.Context) (labRef, error) { return v.to, nil }
func (v *openTrials) Target() labRef                          { return v.to }
func (v *openTrials) Hedge() time.Duration                    { return time.Second }
func (v *openTrials) End(error, banyan.Load)                  { v.open-- }

func (v *openTrials) Try(context.Context, banyan.Attempt) (banyan.Trial[*lab], error) {
	v.open++
	return v, nil
}

type undecided struct{}

func (undecided) Call(*lab, *banyan.Self) (int, error) { return 1, nil }
func (undecided) Idempotent() bool                     { panic("undecided") }

// A trial that never ends would count against its target for ever.
func TestIdempotentPanics(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, ref := spawnLab(t, n)
		via := &openTrials{to: ref}
		defer func() {
			if p := recover(); p != nil || via.open != 0 {
				t.Errorf("panic %v, %d trials are open", p, via.open)
			}
		}()
		if got, err := banyan.Call(outside(n), via, undecided{}); got != 1 || err != nil {
			t.Error(got, err)
		}
	})
}
