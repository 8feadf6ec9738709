// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

const sleepers = 20

func sleeperKey(i int) string { return fmt.Sprint("device no. ", i) }

// commands counts the calls to each key.
type commands struct {
	mu               sync.Mutex
	tried, delivered map[string]int
}

func newCommands() *commands { return &commands{tried: map[string]int{}, delivered: map[string]int{}} }

func (s *commands) send(ctx context.Context, key string) error {
	_, err := banyan.Call(ctx, sessions.Of(key), identify{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tried[key]++
	if err == nil {
		s.delivered[key]++
	}
	return err
}

func (s *commands) of(key string) (tried, delivered int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tried[key], s.delivered[key]
}

// wakeAll connects each device for ten seconds, one after the other, and expects its command within the first.
func (s *commands) wakeAll(t *testing.T, c *servicetest.Cluster, nodes int) {
	t.Helper()
	began, last := time.Now(), sleeperKey(sleepers-1)
	triedBefore, _ := s.of(last)
	for i := range sleepers {
		if tried, _ := s.of(last); tried-triedBefore > 1+int(time.Since(began)/(8*time.Second)) {
			t.Fatalf("the connections of other devices have caused %d attempts for %s", tried-triedBefore, last)
		}
		device := open(c.On(i%nodes), sleeperKey(i), "awake")
		time.AfterFunc(10*time.Second, func() { device.Close() })
		c.Pass(time.Second)
		if _, delivered := s.of(sleeperKey(i)); delivered != 1 {
			t.Errorf("device %d has got its command %d times", i, delivered)
		}
	}
	for i := range sleepers {
		open(c.On(0), sleeperKey(i), "again")
	}
	c.Pass(30 * time.Second)
	for i := range sleepers {
		if _, delivered := s.of(sleeperKey(i)); delivered != 1 {
			t.Errorf("in the end, device %d has got its command %d times", i, delivered)
		}
	}
}

// relay is an entity that passes commands on.
type relay struct {
	Forwarded int
	commands  *commands `place:"-"`
}

type forward struct{}

func (forward) Call(r *relay, self *banyan.Self) (bool, error) {
	return true, r.commands.send(self, place.Key(self))
}

func (forward) Cast(r *relay, self *banyan.Self) error { return r.commands.send(self, place.Key(self)) }

type forwardLater struct{}

func (forwardLater) Call(_ *relay, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, "forward", time.Now(), forward{})
}

func init() {
	banyan.RegisterCall[forward]("%forward")
	banyan.RegisterCast[forward]("%forward")
	banyan.RegisterCall[forwardLater]("%forward_later")
	place.RegisterReminder[forward]("%forward")
}

func savedRelays(s *commands, idle time.Duration) *place.Kind[*relay] {
	newRelay := func(context.Context, *banyan.Self) (*relay, error) { return &relay{commands: s}, nil }
	return place.Entities("relay", newRelay, place.Transactional(), place.Idle(idle))
}

func TestConnectionWakesPost(t *testing.T) {
	testWaking(t, func(s *commands) waiting {
		relays := savedRelays(s, time.Second)
		return waiting{relays, func(ctx context.Context, key string) error { return place.Post(ctx, relays.Of(key), forward{}) }}
	})
}

func TestConnectionWakesReminder(t *testing.T) {
	for _, idle := range []time.Duration{time.Second, time.Hour} {
		testWaking(t, func(s *commands) waiting {
			relays := savedRelays(s, idle)
			return waiting{relays, func(ctx context.Context, key string) error {
				_, err := banyan.Call(ctx, relays.Of(key), forwardLater{})
				return err
			}}
		})
	}
}

// waiting is some sort of work for a device.
type waiting struct {
	placed place.Placed
	begin  func(ctx context.Context, key string) error
}

func inJob(f func(context.Context, string) error, opts ...place.JobOption) waiting {
	job := place.Jobs("command", f, opts...)
	return waiting{job, func(ctx context.Context, key string) error { return job.Enqueue(ctx, key) }}
}

func inStep(f func(context.Context, string) error) waiting {
	step := func(ctx context.Context, key string) (bool, error) { return true, f(ctx, key) }
	flow := workflow.Define("command", func(r *workflow.Run, key string) (bool, error) { return workflow.Step(r, "send", step, key) })
	return waiting{flow, func(ctx context.Context, key string) error { return flow.Start(ctx, key, key) }}
}

func (w waiting) beginAll(t *testing.T, c *servicetest.Cluster) {
	t.Helper()
	for i := range sleepers {
		if err := w.begin(c.On(i%3), sleeperKey(i)); err != nil {
			t.Fatal(err)
		}
	}
	c.Pass(100 * time.Second) // the backoff has grown to ten seconds
}

func testWaking(t *testing.T, declare func(*commands) waiting) {
	s := newCommands()
	w := declare(s)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		w.beginAll(t, c)
		s.wakeAll(t, c, 3)
	}, sessions, w.placed, servicetest.FewShards())
}

func TestConnectionWakesJob(t *testing.T) {
	testWaking(t, func(s *commands) waiting { return inJob(s.send) })
}

func TestConnectionWakesWorkWithLongError(t *testing.T) {
	send := func(s *commands) func(context.Context, string) error {
		return func(ctx context.Context, key string) error {
			if err := s.send(ctx, key); err != nil {
				return fmt.Errorf("%s: %w", strings.Repeat("x", 3000), err)
			}
			return nil
		}
	}
	testWaking(t, func(s *commands) waiting { return inJob(send(s)) })
	testWaking(t, func(s *commands) waiting { return inStep(send(s)) })
}

func TestConnectionWakesJobThroughCallee(t *testing.T) {
	testWaking(t, func(s *commands) waiting {
		relays := place.Entities("relay", func(context.Context, *banyan.Self) (*relay, error) { return &relay{commands: s}, nil }, place.Unsaved())
		w := inJob(func(ctx context.Context, key string) error {
			if _, err := banyan.Call(ctx, relays.Of(key), forward{}); err != nil {
				return fmt.Errorf("relay: %w", err)
			}
			return nil
		})
		w.placed = place.Bundle(w.placed, relays)
		return w
	})
}

func TestConnectionWakesStep(t *testing.T) {
	testWaking(t, func(s *commands) waiting { return inStep(s.send) })
}

func TestConnectionWakesStepWithADelay(t *testing.T) {
	testWaking(t, func(s *commands) waiting {
		return inStep(func(ctx context.Context, key string) error {
			err := s.send(ctx, key)
			if errors.Is(err, registry.ErrOffline) {
				return place.NotNow(err, time.Minute)
			}
			return err
		})
	})
}

func TestConnectionWakesJobAfterFailover(t *testing.T) {
	s := newCommands()
	w := inJob(s.send)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		w.beginAll(t, c)
		for _, node := range []int{0, 1} { // so every shard moves
			if err := c.Restart(node); err != nil {
				t.Fatal(err)
			}
		}
		c.Kill(2)
		c.Pass(3 * time.Second)
		s.wakeAll(t, c, 2)
	}, sessions, w.placed, servicetest.FewShards())
}

// The device connects after the call has failed, but before the job has returned.
func TestConnectionDuringAttemptWakesJob(t *testing.T) {
	s := newCommands()
	w := inJob(func(ctx context.Context, key string) error {
		err := s.send(ctx, key)
		<-time.After(2 * time.Second)
		return place.NotNow(err, time.Hour)
	})
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		if err := w.begin(c.On(0), key); err != nil {
			t.Fatal(err)
		}
		c.Pass(time.Second)
		open(c.On(1), key, "meanwhile")
		c.Pass(5 * time.Second)
		if tried, delivered := s.of(key); tried != 2 || delivered != 1 {
			t.Errorf("%d attempts have delivered %d commands", tried, delivered)
		}
		for node := range 3 {
			jobs, err := ops.PlaceAt(c.Service(node).Node.Name()).Jobs(c.On(0))
			if err != nil || len(jobs) != 1 || jobs[0].Waiting != 0 {
				t.Errorf("node %d reports %+v: %v", node, jobs, err)
			}
		}
	}, sessions, w.placed, servicetest.FewShards())
}

type (
	order   struct{}
	outcome struct{ Expired, Maybe bool }
)

type orders struct {
	Outcomes []outcome
	job      *place.Job[string] `place:"-"`
}

func (order) Call(o *orders, self *banyan.Self) (bool, error) { return true, o.job.Add(self, key) }

func (m outcome) Cast(o *orders, _ *banyan.Self) error {
	o.Outcomes = append(o.Outcomes, m)
	return nil
}

func init() {
	banyan.RegisterCall[order]("%order")
	banyan.RegisterCast[outcome]("%outcome")
}

// The job is that of docs/live.md.
func TestCommandExpiresOffline(t *testing.T) {
	job := place.Jobs("command", func(ctx context.Context, key string) error {
		_, err := banyan.Call(ctx, sessions.Of(key), identify{})
		if errors.Is(err, registry.ErrOffline) {
			return place.NotNow(err, 30*time.Second)
		}
		return err
	}, place.Deadline(10*time.Second), place.OnFailure(func(_ string, err error) outcome {
		return outcome{errors.Is(err, context.DeadlineExceeded), place.Classify(err).Maybe}
	}))
	kind := place.Entities("orders", func(context.Context, *banyan.Self) (*orders, error) { return &orders{job: job}, nil },
		place.Transactional())
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), kind.Of(key), order{}); err != nil {
			t.Fatal(err)
		}
		c.Pass(12 * time.Second)
		if o, _, err := kind.Peek(c.On(0), key); err != nil || len(o.Outcomes) != 1 || o.Outcomes[0] != (outcome{Expired: true, Maybe: true}) {
			t.Errorf("got %+v: %v", o, err)
		}
	}, sessions, job, kind, servicetest.FewShards())
}
