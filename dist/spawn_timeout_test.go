// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

type neverStarts struct{}

func init() {
	banyan.RegisterSpawn("never_starts", func(ctx context.Context, _ *banyan.Self) (*neverStarts, error) {
		<-ctx.Done() // when its node stops
		return nil, errors.New("the node has stopped")
	})
}

// Who starts a process on another node waits for its constructor no longer than StartTimeout, also a server, which has
// no deadline of its own.
func TestStartTimeoutOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTrio(t, nil)
		took, ended := time.Duration(0), make(chan error, 1)
		if _, err := banyan.Go(w.a, func(self *banyan.Self) error {
			began := time.Now()
			_, err := banyan.SpawnAt[*neverStarts](self, "nb@h", "never_starts", banyan.Linked(), banyan.StartTimeout(time.Second))
			took = time.Since(began)
			ended <- err
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; !errors.Is(err, banyan.ErrTimeout) || took > 1100*time.Millisecond {
			t.Error(err, took)
		}
	})
}

// Under a context that has ended no server is started, whose pid nobody would have.
func TestSpawnUnderAnEndedContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTrio(t, nil)
		if err := w.a.Connect(t.Context(), "nb@h"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		before := friend.Of[banyan.Node]().Totals(w.b).Started
		ctx, cancel := context.WithCancel(w.a.Context(t.Context()))
		cancel()
		_, err := banyan.SpawnAt[*neverStarts](ctx, "nb@h", "never_starts")
		<-time.After(time.Second)
		if !errors.Is(err, context.Canceled) || !errors.Is(err, banyan.ErrNotDelivered) || friend.Of[banyan.Node]().Totals(w.b).Started != before {
			t.Errorf("%v, and %d processes were started", err, friend.Of[banyan.Node]().Totals(w.b).Started-before)
		}
	})
}

// A large request of a goroutine that is no process has a lane's serial in its sender. It is answered all the same, and
// its monitor is taken back when the caller gives up: before the process is known to him, or after.
func TestRunAtInALane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTrio(t, nil)
		began, end := make(chan banyan.PID, 1), make(chan struct{})
		w.b.Export("m", "wait", 1, func(self *banyan.Self, _ []any) error {
			began <- self.PID()
			<-end
			return banyan.ErrShutdown
		})
		ctx, args := w.a.Context(t.Context()), []any{make([]byte, laneLarge)}
		for _, within := range []time.Duration{0, time.Second} {
			short, cancel := context.WithTimeout(ctx, within)
			_, err := friend.Of[banyan.Node]().RunAt(short, "nb@h", "m", "wait", args)
			cancel()
			<-time.After(time.Second) // the function may hold up the link's reader for a moment
			if d, _ := friend.Of[banyan.Node]().Detail(w.b, <-began); !errors.Is(err, banyan.ErrTimeout) || len(d.WatchedBy) > 0 {
				t.Errorf("within %v: %v, and it is watched by %v", within, err, d.WatchedBy)
			}
		}
		close(end)
		if reason, err := friend.Of[banyan.Node]().RunAt(ctx, "nb@h", "m", "wait", args); err != nil || reason != banyan.ErrShutdown {
			t.Error(reason, err)
		}
	})
}
