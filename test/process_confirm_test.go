// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// journal counts what was written to it.
type journal struct{ n int }

type enter struct{ By int }

func (m enter) Call(j *journal, _ *banyan.Self) (int, error) {
	j.n += m.By
	return j.n, nil
}

type note struct{ By int }

func (m note) Cast(j *journal, _ *banyan.Self) error {
	j.n += m.By
	return nil
}

// TestBeforeReply: what a handler did is confirmed before its caller hears of it, and a refusal ends the server
// instead.
func TestBeforeReply(t *testing.T) {
	n := banyantest.Node(t)
	ctx := n.Context(t.Context())
	full := errors.New("the book is full")
	confirmed := 0
	var j journal
	ref, err := banyan.Spawn(n, func(context.Context, *banyan.Self) (*journal, error) { return &j, nil },
		banyan.BeforeReply(func(*banyan.Self) error {
			if j.n > 6 {
				return full
			}
			confirmed = j.n
			return nil
		}))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := banyan.Call(ctx, ref, enter{2}); got != 2 || err != nil || confirmed != 2 {
		t.Errorf("a call: %d, %v; confirmed %d", got, err, confirmed)
	}
	if err := banyan.Cast(ctx, ref, note{3}); err != nil {
		t.Error(err)
	}
	if got, err := banyan.Call(ctx, ref, enter{1}); got != 6 || err != nil || confirmed != 6 {
		t.Errorf("after a cast: %d, %v; confirmed %d", got, err, confirmed)
	}
	if _, err := banyan.Call(ctx, ref, enter{1}); !errors.Is(err, banyan.ErrDied) || !errors.Is(err, full) || errors.Is(err, banyan.ErrNotDelivered) {
		t.Errorf("what could not be confirmed: %v", err)
	}
	if _, err := banyan.Call(ctx, ref, enter{1}); !errors.Is(err, banyan.ErrNoProcess) {
		t.Errorf("the server goes on: %v", err)
	}
}

// lastNote is a note that ends the server in order.
type lastNote struct{ N int }

func (m lastNote) Cast(j *journal, self *banyan.Self) error {
	j.n += m.N
	self.Stop(nil)
	return nil
}

// What the last note has changed is written down too.
func TestBeforeReplyOfTheLastNote(t *testing.T) {
	n := banyantest.Node(t)
	confirmed := make(chan int, 1)
	var j journal
	ref, err := banyan.Spawn(n, func(context.Context, *banyan.Self) (*journal, error) { return &j, nil },
		banyan.BeforeReply(func(*banyan.Self) error { confirmed <- j.n; return nil }))
	if err != nil {
		t.Fatal(err)
	}
	if err := banyan.Cast(n.Context(t.Context()), ref, lastNote{3}); err != nil {
		t.Fatal(err)
	}
	if got := <-confirmed; got != 3 {
		t.Error(got)
	}
}
