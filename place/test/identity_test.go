// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/workflow"
)

// idJob records its argument and its id.
func (e *events) idJob(name string) *place.Job[string] {
	return place.Jobs(name, func(ctx context.Context, arg string) error {
		e.add(arg, place.JobID(ctx))
		return nil
	})
}

// distinct returns the events without repeats, in order of their texts.
func (e *events) distinct() []string { return slices.Compact(slices.Sorted(slices.Values(e.all()))) }

func (e *events) expectDistinctIDs(t *testing.T, want int) {
	t.Helper()
	ids := map[string]bool{}
	for _, event := range e.all() {
		ids[event[len(event)-26:]] = true
	}
	if len(ids) != want || len(e.distinct()) != want {
		t.Errorf("got %q, want %d jobs with an id each", e.all(), want)
	}
}

func remindWith(self *banyan.Self, after time.Duration, f func(*fund, *banyan.Self) error) error {
	return place.Remind(self, "r", time.Now().Add(after), postedReminder{newPostedTurn(f).ID})
}

// A job that resumes where it has failed adds other jobs at the same positions.
func TestJobsOfJobKeepTheirIDs(t *testing.T) {
	var ran events
	child := ran.idJob("child")
	parent := place.Jobs("parent", func(ctx context.Context, _ int) error {
		if place.Attempt(ctx) == 1 {
			return errors.Join(child.Enqueue(ctx, "a"), child.Enqueue(ctx, "b"), errors.New("failed"))
		}
		return errors.Join(child.Enqueue(ctx, "b"), child.Enqueue(ctx, "c"))
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, parent.Enqueue(c.On(0), 1))
		c.Pass(5 * time.Second)
		ran.expectDistinctIDs(t, 3)
	}, parent, child, servicetest.FewShards())
}

func TestNamedJobsOfJobAreIdentifiedByName(t *testing.T) {
	var ran events
	child := ran.idJob("child")
	parent := place.Jobs("parent", func(ctx context.Context, _ int) error {
		err := child.Enqueue(ctx, fmt.Sprint("january, attempt ", place.Attempt(ctx)), place.Named("january"))
		if place.Attempt(ctx) < 3 {
			return errors.Join(err, errors.New("failed"))
		}
		return errors.Join(err, child.Enqueue(ctx, "february", place.Named("february")))
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), "child"))
		must(t, parent.Enqueue(c.On(0), 1))
		c.Pass(5 * time.Second)
		must(t, nodeOf(c, 0).ResumeJobs(c.On(0), "child"))
		c.Pass(5 * time.Second)
		ran.expectDistinctIDs(t, 2)
		if len(ran.all()) != 2 {
			t.Errorf("got %q: a name has not replaced its earlier job", ran.all())
		}
	}, parent, child, servicetest.FewShards())
}

// A job that polls adds new work in each round, also if that looks the same.
func TestRoundsOfJobAddTheirOwnWork(t *testing.T) {
	var ran events
	var rounds atomic.Int32
	child := ran.idJob("child")
	flow := workflow.Define("sync", func(r *workflow.Run, _ int) (statement, error) {
		return workflow.Call(r, "credit", funds.Of("a"), deposit{Cents: 5})
	}, workflow.Keep(time.Second))
	poll := place.Jobs("poll", func(ctx context.Context, _ int) error {
		if err := errors.Join(child.Enqueue(ctx, "tick"), flow.Start(ctx, "a", 0)); err != nil || rounds.Add(1) == 3 {
			return err
		}
		return place.Continue(ctx, 5*time.Second)
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, poll.Enqueue(c.On(0), 1))
		c.Pass(20 * time.Second)
		ran.expectDistinctIDs(t, 3)
		must(t, hasCents(c, funds.Of("a"), 15))
	}, poll, child, flow, funds, servicetest.FewShards())
}

// The number of polls that find nothing differs between the runs of a job, as after a restore.
func TestIdlePollsKeepIDs(t *testing.T) {
	var ran events
	var attempts atomic.Int32
	child := ran.idJob("child")
	poll := place.Jobs("poll", func(ctx context.Context, _ int) error {
		switch attempts.Add(1) {
		case 1:
			return errors.Join(child.Enqueue(ctx, "pay"), errors.New("failed"))
		case 2, 3:
			return place.Continue(ctx, time.Second)
		}
		return child.Enqueue(ctx, "pay")
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, poll.Enqueue(c.On(0), 1))
		c.Pass(10 * time.Second)
		ran.expectDistinctIDs(t, 1)
		if len(ran.all()) != 2 {
			t.Errorf("got %q, want the job twice", ran.all())
		}
	}, poll, child, servicetest.FewShards())
}

// outsideTurn calls f on a goroutine of the turn, whose work does not commit with that.
func outsideTurn(self *banyan.Self, f func(context.Context) error) error {
	ctx := self.Context()
	result := make(chan error, 1)
	var done pace.Latch
	go func() {
		result <- f(ctx)
		done.Open()
	}()
	if err := done.Wait(self); err != nil {
		return err
	}
	return <-result
}

// A rerun adds a detached job again only if its argument differs.
func TestDetachedJobsOfRerun(t *testing.T) {
	var ran events
	job := ran.idJob("detached")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, place.Post(c.On(0), funds.Of("a"), newPostedTurn(func(_ *fund, self *banyan.Self) error {
			attempt := fmt.Sprint(place.Attempt(self))
			err := outsideTurn(self, func(ctx context.Context) error {
				return errors.Join(job.Enqueue(ctx, attempt), job.Enqueue(ctx, "same"))
			})
			if place.Attempt(self) == 1 {
				return errors.Join(err, errors.New("failed"))
			}
			return err
		})))
		c.Pass(5 * time.Second)
		ran.expectDistinctIDs(t, 3)
		if len(ran.all()) != 3 {
			t.Errorf("got %q, want each job once", ran.all())
		}
	}, funds, job)
}

func TestExpiredKeyWithAnotherMessageGivesOtherIDs(t *testing.T) {
	var ran events
	job := ran.idJob("order")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, item := range []string{"milk", "sofa"} {
			order := newPostedTurn(func(_ *fund, self *banyan.Self) error { return job.Add(self, item) })
			_, err := banyan.Call(c.On(0), funds.Of("a"), handle[fund]{order.ID}, place.Once("cart"))
			must(t, err)
			c.Pass(5 * time.Minute)
		}
		ran.expectDistinctIDs(t, 2)
	}, funds, job)
}

func TestJobsOfOneTurnHaveTheirOwnIDs(t *testing.T) {
	var ran events
	job := ran.idJob("several")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for i := range 2 {
			inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
				return errors.Join(job.Add(self, fmt.Sprint("first", i)), job.Add(self, fmt.Sprint("second", i)),
					outsideTurn(self, func(ctx context.Context) error { return job.Enqueue(ctx, fmt.Sprint("detached", i)) }))
			})
		}
		c.Pass(time.Second)
		ran.expectDistinctIDs(t, 6)
	}, funds, job)
}

// The posts of both uses of the key have one id, and the receipt of the first one's call has not expired.
func TestKeyThatIsUsedAgainTakesEffectAgain(t *testing.T) {
	pay := newPostedTurn(func(_ *fund, self *banyan.Self) error {
		_, err := banyan.Call(self, funds.Of("c"), deposit{Cents: 1})
		return errors.Join(err, place.Post(self, funds.Of("d"), newPostedTurn(func(*fund, *banyan.Self) error {
			return place.Permanent(errors.New("no"))
		})))
	})
	order := handle[fund]{newPostedTurn(func(_ *fund, self *banyan.Self) error { return place.Post(self, funds.Of("b"), pay) }).ID}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for range 2 {
			_, err := banyan.Call(c.On(0), funds.Of("a"), order, place.Once("daily"))
			must(t, err)
			c.Pass(10 * time.Minute)
		}
		must(t, hasCents(c, funds.Of("c"), 2))
		if letters := deadLetters(t, c); len(letters) != 2 {
			t.Errorf("got the dead letters %v, want one of each use", letters)
		}
	}, funds)
}

type lift struct{ statem.Machine[byte] }

func (s *lift) Snapshot() (int, []byte, error) { return 1, []byte{s.State()}, nil }

func (s *lift) Restore(_ int, b []byte) error {
	s.Machine = statem.In(b[0])
	return nil
}

type push struct{}

var pushJob *place.Job[string]

func (push) Cast(s *lift, self *banyan.Self) error {
	if err := pushJob.Add(self, fmt.Sprint("in state ", s.State())); err != nil || s.State() == 2 {
		return err
	}
	s.Next(s.State() + 1)
	return s.Postpone()
}

func TestRunsOfPostponedPostAddTheirOwnJobs(t *testing.T) {
	banyan.RegisterCast[push]("%test_push")
	var ran events
	pushJob = ran.idJob("push")
	lifts := place.Entities("lift", zeroState[lift], place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, place.Post(c.On(0), lifts.Of("a"), push{}))
		c.Pass(time.Second)
		ran.expectDistinctIDs(t, 3)
	}, lifts, pushJob)
}

func TestRepeatIsRecognizedOnNextBuild(t *testing.T) {
	type before struct{ Order int }
	type after struct {
		Order  int
		Locale string
	}
	var ran events
	oldJob := place.Jobs("invoice", func(_ context.Context, arg before) error { ran.add(arg.Order); return nil })
	newJob := place.Jobs("invoice", func(_ context.Context, arg after) error { ran.add(arg.Order); return nil })
	flow := workflow.Define("approval", func(r *workflow.Run, _ int) (int, error) { return 0, workflow.Sleep(r, "wait", time.Hour) })
	const oldSignal, newSignal = workflow.Signal[before]("approved"), workflow.Signal[after]("approved")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, oldJob.EnqueueOnce(c.On(0), place.Once("k"), before{1}, place.After(2*time.Second)))
		must(t, oldSignal.Send(c.On(0), flow.Of("a"), before{1}, place.Once("k")))
		must(t, c.Update(0, newJob, flow))
		for order, want := range map[int]error{1: nil, 2: place.ErrKeyReused} {
			if err := newJob.EnqueueOnce(c.On(0), place.Once("k"), after{order, "de"}, place.After(time.Second)); !errors.Is(err, want) {
				t.Errorf("job for order %d: got %v, want %v", order, err, want)
			}
			if err := newSignal.Send(c.On(0), flow.Of("a"), after{order, "de"}, place.Once("k")); !errors.Is(err, want) {
				t.Errorf("signal for order %d: got %v, want %v", order, err, want)
			}
		}
		c.Pass(5 * time.Second)
		ran.expect(t, "1")
	}, oldJob, flow, servicetest.FewShards())
}

// eachRetried runs a handler as a post and as a reminder of the fund "a".
func eachRetried(t *testing.T, run func(t *testing.T, add func(*servicetest.Cluster, func(*fund, *banyan.Self) error))) {
	for _, sort := range []string{"post", "reminder"} {
		t.Run(sort, func(t *testing.T) {
			run(t, func(c *servicetest.Cluster, handler func(*fund, *banyan.Self) error) {
				inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
					if sort == "post" {
						return place.Post(self, funds.Of("a"), newPostedTurn(handler))
					}
					return remindWith(self, time.Second/10, handler)
				})
			})
		})
	}
}

func TestFailuresAndDelaysSurviveRestart(t *testing.T) {
	eachRetried(t, func(t *testing.T, add func(*servicetest.Cluster, func(*fund, *banyan.Self) error)) {
		var ran events
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			add(c, func(_ *fund, self *banyan.Self) error {
				ran.add(place.Attempt(self))
				if len(ran.all()) == 3 {
					return place.NotNow(errors.New("later"), time.Minute)
				}
				return errors.New("failed")
			})
			c.Pass(5 * time.Second)
			must(t, c.Restart(0))
			c.Pass(20 * time.Second)
			ran.expect(t, "1", "2", "3")
			c.Pass(time.Minute)
			ran.expect(t, "1", "2", "3", "3")
			if letters := deadLetters(t, c); len(letters) != 1 {
				t.Errorf("got the dead letters %v, want one", letters)
			}
		}, funds)
	})
}

// The handler's first call takes effect. Its second is declined until an operator has acted, a day and a restart later.
func TestRetriedLetterRepeatsOnlyDeclinedCall(t *testing.T) {
	needs.Time(t)
	eachRetried(t, func(t *testing.T, add func(*servicetest.Cluster, func(*fund, *banyan.Self) error)) {
		var ids events
		var retried atomic.Bool
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			add(c, func(_ *fund, self *banyan.Self) error {
				ids.add(place.TurnID(self))
				if _, err := banyan.Call(self, funds.Of("fee"), deposit{Cents: 1}); err != nil {
					return err
				}
				_, err := banyan.Call(self, funds.Of("empty"), deposit{Cents: -5})
				if retried.Load() {
					return place.Permanent(err)
				}
				return err
			})
			c.Pass(27 * time.Hour)
			must(t, c.Restart(0))
			_, err := banyan.Call(c.On(0), funds.Of("empty"), deposit{Cents: 7})
			must(t, err)
			retried.Store(true)
			for _, letter := range deadLetters(t, c) {
				must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), letter.ID))
			}
			c.Pass(10 * time.Second)
			must(t, errors.Join(hasCents(c, funds.Of("fee"), 1), hasCents(c, funds.Of("empty"), 2)))
			if len(ids.distinct()) != 1 {
				t.Errorf("got the TurnIDs %q, want one", ids.all())
			}
		}, funds)
	})
}

func TestPostBehindSlowTurnHasNotFailed(t *testing.T) {
	strict := place.Entities("strict", zeroState[fund], place.Transactional(), place.Shards(1), place.MaxAttempts(1))
	slow := newPostedTurn(func(*fund, *banyan.Self) error {
		<-time.After(30 * time.Second) // virtual time
		return nil
	})
	pay := newPostedTurn(func(f *fund, _ *banyan.Self) error { f.Cents++; return nil })
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, place.Post(c.On(0), strict.Of("a"), slow))
		c.Pass(time.Second)
		inTurn(t, c, funds.Of("b"), func(self *banyan.Self) error { return place.Post(self, strict.Of("a"), pay) })
		c.Pass(time.Minute)
		must(t, hasCents(c, strict.Of("a"), 1))
	}, funds, strict)
}
