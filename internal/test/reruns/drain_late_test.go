// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/supervisor"
)

// Desk counts the calls that it has taken, and its graceful stops.
type Desk struct {
	statem.Machine[string]
	Taken, Stops int

	waiting []banyan.Later[int] `place:"-"`
}

func (d *Desk) Terminate(*banyan.Self, error) { d.Stops++ }

type (
	// Slow blocks for Busy, and then defers its reply for Reply. It waits for the state Until first, if that is set.
	Slow struct {
		Busy, Reply time.Duration
		By, Until   string
	}
	Answer   struct{}
	OpenDesk struct{}
	Reset    struct{}
	// Busy is a slow handler.
	Busy struct{ For time.Duration }
	// SlowRead defers its reply for three seconds.
	SlowRead struct{}
	// Poll is answered only by a desk that has been stopped before. Changes makes it count as taken.
	Poll           struct{ Changes bool }
	RepeatablePoll Poll
	ReadingPoll    Poll
	Tally          struct{}
	Counts         struct{ Taken, Stops int }
)

func (m Slow) Call(d *Desk, self *banyan.Self) (int, error) {
	if m.Until != "" && d.State() != m.Until {
		return 0, d.Postpone()
	}
	<-time.After(m.Busy)
	d.Taken++
	later := banyan.Defer[int](self)
	switch m.By {
	case "timer":
		d.waiting = append(d.waiting, later)
		banyan.CastAfter[*Desk](self, m.Reply, Answer{})
	case "caller":
		d.waiting = append(d.waiting, later)
	default:
		replyAfter(self, later, m.Reply)
	}
	return 0, nil
}

func replyAfter(self *banyan.Self, later banyan.Later[int], d time.Duration) {
	self.Go(func(ctx context.Context) error {
		select {
		case <-time.After(d):
			_ = later.Reply(1) // the caller checks it
		case <-ctx.Done():
		}
		return nil
	})
}

func (Answer) Cast(d *Desk, _ *banyan.Self) error {
	for _, later := range d.waiting {
		_ = later.Reply(1) // the caller checks it
	}
	d.waiting = nil
	return nil
}

func (OpenDesk) Call(d *Desk, _ *banyan.Self) (int, error) {
	d.Next("open")
	return 1, nil
}

func (Reset) Call(d *Desk, _ *banyan.Self) (int, error) {
	d.Stops = 0
	return 1, nil
}

func (m Busy) Call(*Desk, *banyan.Self) (int, error) {
	<-time.After(m.For)
	return 1, nil
}

func (SlowRead) Call(_ *Desk, self *banyan.Self) (int, error) {
	replyAfter(self, banyan.Defer[int](self), 3*time.Second)
	return 0, nil
}

func (m Poll) Call(d *Desk, self *banyan.Self) (int, error) {
	if d.Stops > 0 {
		return 1, nil
	}
	if m.Changes {
		d.Taken++
	}
	banyan.Defer[int](self)
	return 0, nil
}

func (m RepeatablePoll) Call(d *Desk, self *banyan.Self) (int, error) { return Poll(m).Call(d, self) }
func (m ReadingPoll) Call(d *Desk, self *banyan.Self) (int, error)    { return Poll(m).Call(d, self) }
func (Tally) Call(d *Desk, _ *banyan.Self) (Counts, error)            { return Counts{d.Taken, d.Stops}, nil }

func (SlowRead) ReadOnly() bool         { return true }
func (RepeatablePoll) Idempotent() bool { return true }
func (ReadingPoll) ReadOnly() bool      { return true }
func (ReadingPoll) Idempotent() bool    { return true }

func init() {
	banyan.RegisterCall[Slow]("%desk_slow")
	banyan.RegisterCast[Answer]("%desk_answer")
	banyan.RegisterCall[OpenDesk]("%desk_open")
	banyan.RegisterCall[Reset]("%desk_reset")
	banyan.RegisterCall[Busy]("%desk_busy")
	banyan.RegisterCall[SlowRead]("%desk_slow_read")
	banyan.RegisterCall[Poll]("%desk_poll")
	banyan.RegisterCall[RepeatablePoll]("%desk_repeatable_poll")
	banyan.RegisterCall[ReadingPoll]("%desk_reading_poll")
	banyan.RegisterCall[Tally]("%desk_tally")
}

var (
	desks      = place.Entities("desk", zero[Desk], place.Shards(1))
	singleDesk = place.Singleton("single desk", zero[Desk], place.Transactional())
	deskTree   = place.Tree("desks", supervisor.OneForOne,
		place.Child(supervisor.Worker("desk", zero[Desk], supervisor.Shutdown(40*time.Second)), place.Transactional()))
	childDesk = place.To[*Desk](deskTree, "desk")
)

// ask makes a call whose reply must be 1. It may take a minute, unless an option sets another timeout.
func ask[Q banyan.Query[*Desk, int]](c *servicetest.Cluster, to banyan.Dest[*Desk], m Q, opts ...banyan.CallOption) <-chan error {
	ctx, done := c.On(0), make(chan error, 1)
	go func() {
		n, err := banyan.Call(ctx, to, m, append([]banyan.CallOption{banyan.Timeout(time.Minute)}, opts...)...)
		if err == nil && n != 1 {
			err = fmt.Errorf("got %d, want 1", n)
		}
		if err != nil {
			err = fmt.Errorf("%T%+v: %w", m, m, err)
		}
		done <- err
	}()
	return done
}

func expectReplies(t *testing.T, replies ...<-chan error) {
	t.Helper()
	for _, done := range replies {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

func expectCounts(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*Desk], want Counts) {
	t.Helper()
	if got, err := banyan.Call(c.On(0), to, Tally{}); err != nil || got != want {
		t.Errorf("%v: got %+v, %v; want %+v", to, got, err, want)
	}
}

// inMoveAndDrain runs f with the processes on the doomed node. leave begins to take them from it, and wait is how long
// that keeps serving for a reply.
func inMoveAndDrain(t *testing.T, f func(t *testing.T, c *servicetest.Cluster, leave func(), wait time.Duration), placed ...place.Placed) {
	for name, wait := range map[string]time.Duration{"move": 20 * time.Second, "drain": 30 * time.Second} {
		t.Run(name, func(t *testing.T) {
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				c.Pass(5 * time.Second)
				moveAll(t, c, placed, doomed)
				var leaving sync.WaitGroup
				defer leaving.Wait()
				f(t, c, func() {
					if name == "drain" {
						leaving.Go(func() { quiesce(t, c, 40*time.Second) })
						return
					}
					for _, p := range placed {
						leaving.Go(func() { moveAll(t, c, []place.Placed{p}, survivor) })
					}
				}, wait)
			}, placed...)
		})
	}
}

func quiesce(t *testing.T, c *servicetest.Cluster, limit time.Duration) {
	ctx, cancel := context.WithTimeout(c.On(doomed), limit)
	defer cancel()
	if err := c.Service(doomed).Cluster.Quiesce(ctx); err != nil {
		t.Error(err)
	}
}

// callOthers calls a new key every 100 ms, with a timeout, until stop is called.
func callOthers(t *testing.T, c *servicetest.Cluster, timeout time.Duration) (stop func()) {
	var stopped atomic.Bool
	var calls sync.WaitGroup
	calls.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			done := ask(c, desks.Of(fmt.Sprint("other", i)), Busy{}, banyan.Timeout(timeout))
			calls.Go(func() { expectReplies(t, done) })
			c.Pass(100 * time.Millisecond)
		}
	})
	return func() {
		stopped.Store(true)
		calls.Wait()
	}
}

// TestLateDeferredReplyGetsShutdownTime defers replies just before a move gives up on a long poll.
func TestLateDeferredReplyGetsShutdownTime(t *testing.T) {
	inMoveAndDrain(t, func(t *testing.T, c *servicetest.Cluster, leave func(), wait time.Duration) {
		targets := map[string]banyan.Dest[*Desk]{"goroutine": desks.Of("a"), "timer": singleDesk, "caller": childDesk}
		expectReplies(t, ask(c, singleDesk, Reset{}), ask(c, childDesk, Reset{}))
		var replies []<-chan error
		for _, to := range targets {
			replies = append(replies, ask(c, to, Poll{}))
		}
		c.Pass(200 * time.Millisecond)
		leave()
		c.Pass(wait - 500*time.Millisecond)
		defer callOthers(t, c, 500*time.Millisecond)()
		for by, to := range targets {
			replies = append(replies, ask(c, to, Slow{Reply: 4 * time.Second, By: by}))
		}
		c.Pass(7 * time.Second) // the child has a longer Shutdown
		must(t, banyan.Cast(c.On(0), childDesk, Answer{}))
		expectReplies(t, replies...)
		c.Pass(3 * time.Second)
		for _, to := range targets {
			expectCounts(t, c, to, Counts{Taken: 1, Stops: 1})
		}
	}, desks, singleDesk, deskTree)
}

// TestReplyDeferredDuringStop defers replies in a last turn, and in an entity that its leaving shard has started.
func TestReplyDeferredDuringStop(t *testing.T) {
	inMoveAndDrain(t, func(t *testing.T, c *servicetest.Cluster, leave func(), _ time.Duration) {
		expectReplies(t, ask(c, singleDesk, Reset{}), ask(c, childDesk, Reset{}))
		last := Slow{Busy: 4 * time.Second, Reply: 4 * time.Second}
		replies := []<-chan error{ask(c, desks.Of("a"), last), ask(c, singleDesk, last), ask(c, childDesk, last)}
		c.Pass(200 * time.Millisecond)
		leave()
		c.Pass(time.Second)
		defer callOthers(t, c, 2*time.Second)()
		replies = append(replies, ask(c, desks.Of("b"), Slow{Reply: 4500 * time.Millisecond, By: "timer"}))
		expectReplies(t, replies...)
		c.Pass(3 * time.Second)
		for _, to := range []banyan.Dest[*Desk]{desks.Of("a"), desks.Of("b"), singleDesk, childDesk} {
			expectCounts(t, c, to, Counts{Taken: 1, Stops: 1})
		}
	}, desks, singleDesk, deskTree)
}

func TestMoveWaitsForReplyOfPostponedCall(t *testing.T) {
	inMoveAndDrain(t, func(t *testing.T, c *servicetest.Cluster, leave func(), _ time.Duration) {
		released := ask(c, desks.Of("a"), Slow{Reply: 12 * time.Second, Until: "open"})
		postponed := ask(c, desks.Of("b"), Slow{Until: "open"})
		c.Pass(200 * time.Millisecond)
		expectReplies(t, ask(c, desks.Of("a"), OpenDesk{}))
		leave()
		expectReplies(t, released)
		c.Pass(3 * time.Second)
		expectReplies(t, ask(c, desks.Of("b"), OpenDesk{}), postponed)
		expectCounts(t, c, desks.Of("a"), Counts{Taken: 1, Stops: 1})
		expectCounts(t, c, desks.Of("b"), Counts{Taken: 1, Stops: 1})
	}, desks)
}

// TestMoveWaitsForDeferredRead has one read that is not resent, and one whose deadline allows no second run.
func TestMoveWaitsForDeferredRead(t *testing.T) {
	unsaved := place.Entities("unsaved desk", zero[Desk], place.Unsaved(), place.Shards(1))
	inMoveAndDrain(t, func(t *testing.T, c *servicetest.Cluster, leave func(), _ time.Duration) {
		first := ask(c, desks.Of("a"), SlowRead{}, banyan.Timeout(4*time.Second))
		second := ask(c, unsaved.Of("a"), SlowRead{})
		c.Pass(200 * time.Millisecond)
		leave()
		expectReplies(t, first, second)
	}, desks, unsaved)
}

func TestUnansweredPollsFollowTheirEntities(t *testing.T) {
	inMoveAndDrain(t, func(t *testing.T, c *servicetest.Cluster, leave func(), _ time.Duration) {
		keyed := ask(c, desks.Of("keyed"), Poll{}, place.Once("k"))
		repeatable := ask(c, desks.Of("repeatable"), RepeatablePoll{Changes: true})
		lost := ask(c, desks.Of("lost"), Poll{Changes: true})
		c.Pass(200 * time.Millisecond)
		leave()
		defer callOthers(t, c, 500*time.Millisecond)()
		expectReplies(t, keyed, repeatable)
		if err := <-lost; !errors.Is(err, banyan.ErrReplyLost) {
			t.Errorf("got %v, want ErrReplyLost", err)
		}
		expectCounts(t, c, desks.Of("keyed"), Counts{Stops: 1})
		expectCounts(t, c, desks.Of("repeatable"), Counts{Taken: 1, Stops: 1})
		expectCounts(t, c, desks.Of("lost"), Counts{Taken: 1, Stops: 1})
	}, desks)
}

// TestLongPollDoesNotHoldQuickDeferredCalls has other keys of the shard keep deferring replies for two seconds.
func TestLongPollDoesNotHoldQuickDeferredCalls(t *testing.T) {
	inMoveAndDrain(t, func(t *testing.T, c *servicetest.Cluster, leave func(), wait time.Duration) {
		replies := []<-chan error{ask(c, desks.Of("poll"), Poll{})}
		c.Pass(200 * time.Millisecond)
		leave()
		calls := int((wait + 5*time.Second) / (500 * time.Millisecond))
		for i := range calls {
			to := desks.Of(fmt.Sprint(i % 5))
			replies = append(replies, ask(c, to, Slow{Reply: 2 * time.Second}, banyan.Timeout(5*time.Second)))
			c.Pass(500 * time.Millisecond)
		}
		expectReplies(t, replies...)
		for i := range 5 {
			// A leaving shard may start an entity again for a waiting caller.
			if got, err := banyan.Call(c.On(0), desks.Of(fmt.Sprint(i)), Tally{}); err != nil || got.Taken != calls/5 || got.Stops == 0 {
				t.Errorf("key %d: got %+v, %v; want %d calls and a stop", i, got, err, calls/5)
			}
		}
	}, desks)
}

func TestReadingPollDelaysMoveOnlyByShutdownTime(t *testing.T) {
	lazy := place.Entities("lazy desk", zero[Desk], place.SavedOnMove(), place.Shards(1))
	inMoveAndDrain(t, func(t *testing.T, c *servicetest.Cluster, leave func(), _ time.Duration) {
		limit := banyan.Timeout(8 * time.Second)
		first, second := ask(c, desks.Of("a"), ReadingPoll{}, limit), ask(c, lazy.Of("a"), ReadingPoll{}, limit)
		c.Pass(200 * time.Millisecond)
		leave()
		expectReplies(t, first, second)
	}, desks, lazy)
}

func TestShortDrainGivesUpOnNewPoll(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(desks, "a", doomed)
		poll := ask(c, desks.Of("a"), Poll{})
		c.Pass(200 * time.Millisecond)
		quiesce(t, c, 4*time.Second)
		expectReplies(t, poll)
	}, desks)
}

// TestLastNodeWaitsForDeferredReply stops a shard that no other node can take.
func TestLastNodeWaitsForDeferredReply(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		reply := ask(c, desks.Of("a"), Slow{Reply: 4 * time.Second})
		c.Pass(200 * time.Millisecond)
		c.Service(0).Placer.Close()
		expectReplies(t, reply)
	}, desks)
}
