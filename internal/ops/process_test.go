// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
)

// moody is a server whose state has a String method that panics, or hangs.
type moody struct{ how mood }

type mood string

// moodOver ends the wait of a mood that hangs.
var (
	moodOver  chan struct{}
	moodCalls atomic.Int32
)

func (m mood) String() string {
	if m == "panics" {
		panic("in a bad mood")
	}
	moodCalls.Add(1)
	<-moodOver
	return "better"
}

func (m *moody) Inspect() any { return []any{"calm", m.how} }

func TestStringOfStatePanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ref, err := banyan.SpawnState(n, &moody{"panics"})
		if err != nil {
			t.Fatal(err)
		}
		d, err := ops.Through().Process(n.Context(t.Context()), ref.PID(), ops.WithState)
		if err != nil || !strings.Contains(d.State, "calm") || !strings.Contains(d.State, "in a bad mood") {
			t.Errorf("%q, %v", d.State, err)
		}
	})
}

// A page that is left open on such a process must not use up the room for questions, nor leave goroutines without end.
func TestStringOfStateHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moodOver = make(chan struct{})
		moodCalls.Store(0)
		release := sync.OnceFunc(func() { close(moodOver) })
		defer release()
		n := banyantest.Node(t)
		ctx, v := n.Context(t.Context()), ops.Through()
		ref, err := banyan.SpawnState(n, &moody{"hangs"})
		if err != nil {
			t.Fatal(err)
		}
		failed := 0
		for range 100 {
			if d, err := v.Process(ctx, ref.PID(), ops.WithState); err != nil || d.NoState == "" {
				failed++
			}
		}
		if _, err := v.Nodes(ctx); err != nil || failed > 0 || moodCalls.Load() > 3 {
			t.Errorf("%d questions failed, %d calls hang, and then: %v", failed, moodCalls.Load(), err)
		}
		other, err := banyan.SpawnState(n, &cart{})
		if err != nil {
			t.Fatal(err)
		}
		if d, err := v.Process(ctx, other.PID(), ops.WithState); d.State == "" {
			t.Errorf("another process: %q, %v", d.NoState, err)
		}
		release()
		synctest.Wait()
		if d, err := v.Process(ctx, ref.PID(), ops.WithState); !strings.Contains(d.State, "better") {
			t.Errorf("afterwards: %q, %v", d.NoState, err)
		}
	})
}
