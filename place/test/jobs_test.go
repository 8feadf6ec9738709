// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// events records what jobs have done.
type events struct {
	mu    sync.Mutex
	list  []string
	times []time.Time
}

func (e *events) add(what ...any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list, e.times = append(e.list, strings.TrimSpace(fmt.Sprintln(what...))), append(e.times, time.Now())
}

func (e *events) all() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.list)
}

func (e *events) expect(t *testing.T, want ...string) {
	t.Helper()
	if got := e.all(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func (e *events) job(name string, opts ...place.JobOption) *place.Job[string] {
	return place.Jobs(name, func(_ context.Context, arg string) error { e.add(arg); return nil }, opts...)
}

func inTurn(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*fund], f func(*banyan.Self) error) {
	t.Helper()
	must(t, turnOf(c.On(0), to, func(_ *fund, self *banyan.Self) error { return f(self) }))
}

func operatorOf(c *servicetest.Cluster, node int) ops.Place {
	return ops.PlaceAt(banyan.NodeOf(c.On(node)).Name())
}

func nodeOf(c *servicetest.Cluster, node int) place.Remote {
	return place.At(banyan.NodeOf(c.On(node)).Name())
}

func TestNamedWorkIsReplacedAndCanceled(t *testing.T) {
	var ran events
	job, later := ran.job("named"), place.After(time.Minute)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for _, to := range []banyan.Dest[*fund]{funds.Of("a"), reserve} {
			for _, arg := range []string{"old", "new"} {
				inTurn(t, c, to, func(self *banyan.Self) error { return job.Add(self, arg, later, place.Named("n")) })
			}
			inTurn(t, c, to, func(self *banyan.Self) error {
				return errors.Join(job.Add(self, "canceled", later, place.Named("c")), job.Add(self, "at once", place.Named("d")),
					place.Cancel(self, "d"), place.Post(self, funds.Of("b"), credit{1, "canceled"}, later, place.Named("p")))
			})
			inTurn(t, c, to, func(self *banyan.Self) error { return errors.Join(place.Cancel(self, "c"), place.Cancel(self, "p")) })
			if turnOf(c.On(0), to, func(_ *fund, self *banyan.Self) error { return errors.Join(place.Cancel(self, "n"), errors.New("no")) }) == nil {
				t.Error("the turn did not fail")
			}
		}
		must(t, job.Enqueue(c.On(0), "outside", later, place.Named("n")))
		must(t, job.Cancel(c.On(1), "n"))
		var pending []string
		for node := range 3 {
			list, _, err := operatorOf(c, node).Work(c.On(0), ops.WorkFilter{}, 10)
			must(t, err)
			for _, w := range list {
				pending = append(pending, w.JSON+string(w.State))
			}
		}
		if want := `"new"delayed`; !slices.Equal(pending, []string{want, want}) {
			t.Errorf("pending: %q", pending)
		}
		c.Move(funds, "a", 1)
		c.Kill(1)
		c.Pass(50 * time.Second)
		ran.expect(t)
		c.Pass(20 * time.Second)
		ran.expect(t, "new", "new")
		expectLog(t, c, funds.Of("b"), "")
	}, funds, reserve, job)
}

func TestCancelStopsRetries(t *testing.T) {
	var ran events
	job := place.Jobs("retried", func(ctx context.Context, _ int) error {
		ran.add(place.Attempt(ctx))
		return place.NotNow(errors.New("later"), 10*time.Second)
	}, place.MaxAttempts(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, reserve, func(self *banyan.Self) error { return job.Add(self, 1, place.Named("n")) })
		c.Pass(25 * time.Second)
		inTurn(t, c, reserve, func(self *banyan.Self) error { return place.Cancel(self, "n") })
		c.Pass(25 * time.Second)
		ran.expect(t, "1", "1", "1")
		if list := deadLetters(t, c); len(list) > 0 {
			t.Error(list)
		}
	}, reserve, job)
}

type postedReminder struct{ ID int64 }

func (m postedReminder) Cast(f *fund, self *banyan.Self) error {
	return postedTurn{ID: m.ID}.Cast(f, self)
}

func init() { place.RegisterReminder[postedReminder]("%test_posted_reminder") }

// TestOneRetryPolicy runs the same handler as a job, a post and a reminder.
func TestOneRetryPolicy(t *testing.T) {
	for _, sort := range []string{"job", "post", "reminder"} {
		t.Run(sort, func(t *testing.T) {
			var ran events
			work := func(ctx context.Context) error {
				ran.add(place.Attempt(ctx))
				switch len(ran.all()) {
				case 1:
					return errors.New("[banyan:retry -1] is only text")
				case 2:
					return place.NotNow(errors.New("later"), 30*time.Second)
				case 3:
					return fmt.Errorf("card: %w", place.Permanent(errors.New("declined")))
				}
				return nil
			}
			job := place.Jobs("policy", func(ctx context.Context, _ int) error { return work(ctx) })
			m := newPostedTurn(func(_ *fund, self *banyan.Self) error { return work(self) })
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				other := "b"
				for i := 0; c.Where(funds, other) == c.Where(funds, "a"); i++ {
					other = fmt.Sprint(i)
				}
				inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
					switch sort {
					case "job":
						return job.Add(self, 1)
					case "post":
						return place.Post(self, funds.Of(other), m)
					}
					return place.Remind(self, "r", time.Now(), postedReminder{m.ID})
				})
				c.Pass(29 * time.Second)
				ran.expect(t, "1", "2")
				c.Pass(10 * time.Second)
				list := deadLetters(t, c)
				if len(list) != 1 || list[0].Error != "card: declined" || list[0].Attempts != 2 {
					t.Fatalf("dead letters: %+v", list)
				}
				must(t, place.At(c.Service(0).Node.Name()).RetryDeadLetter(c.On(0), strings.Split(list[0].ID, ".")[0]))
				c.Pass(15 * time.Second)
				ran.expect(t, "1", "2", "2", "1")
			}, funds, job)
		})
	}
}

func TestRetriesAreSpreadAndEnd(t *testing.T) {
	needs.Time(t)
	var ran events
	kind := place.Entities("patient", zeroState[fund], place.Transactional(), place.Shards(1))
	job := place.Jobs("outage", func(ctx context.Context, _ int) error {
		if place.Attempt(ctx) == 10 {
			ran.add(time.Now().Unix())
		}
		return errors.New("down")
	}, place.RetryFor(3*time.Minute))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		m := newPostedTurn(func(*fund, *banyan.Self) error { return errors.New("down") })
		inTurn(t, c, kind.Of("a"), func(self *banyan.Self) error {
			for i := range 50 {
				_ = job.Add(self, i) // it would fail the turn
			}
			return place.Remind(self, "r", time.Now(), postedReminder{m.ID})
		})
		c.Pass(179 * time.Second)
		if seconds := slices.Compact(ran.all()); len(seconds) < 8 {
			t.Errorf("the tenth attempts fell into the seconds %v", seconds)
		}
		if s := friend.Of[place.Placer]().Outbox(c.Service(0).Placer); s.Failing != 51 || s.DeadLetters != 0 {
			t.Errorf("%+v", s)
		}
		c.Pass(10 * time.Second)
		if s := friend.Of[place.Placer]().Outbox(c.Service(0).Placer); s.Failing != 1 || s.DeadLetters != 50 {
			t.Errorf("%+v", s)
		}
	}, kind, job)
}

func TestJobReportsToItsSender(t *testing.T) {
	needs.Time(t)
	job := place.Jobs("reporting", func(ctx context.Context, arg string) error {
		if err := place.Reply(ctx, credit{1, arg}); err != nil || arg == "good" {
			return err
		}
		return errors.New("failed")
	}, place.MaxAttempts(2), place.OnFailure(func(arg string, err error) credit { return credit{1, arg + "-" + err.Error()} }))
	add := func(arg string) func(*fund, *banyan.Self) error {
		return func(f *fund, self *banyan.Self) error {
			if f.Cents > 0 {
				return nil
			}
			f.Cents++
			return job.Add(self, arg)
		}
	}
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		for i := 0; i < 5 && errors.Join(turnOf(c.On(0), funds.Of("a"), add("good")), turnOf(c.On(0), reserve, add("bad"))) != nil; i++ {
			c.Pass(time.Second)
		}
		c.Pass(15 * time.Second)
	}, func(c *servicetest.Cluster) error {
		expectLog(t, c, funds.Of("a"), "good")
		expectLog(t, c, reserve, "bad-failed")
		return nil
	}, funds, reserve, job)
}

func TestEnqueue(t *testing.T) {
	var ran events
	job, missing := ran.job("outside"), ran.job("missing")
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for node := range 3 {
			must(t, job.EnqueueOnce(c.On(node), place.Once("request"), "once"))
		}
		c.Pass(time.Second)
		ran.expect(t, "once")
		if err := missing.Enqueue(c.On(0), ""); err == nil || !strings.Contains(err.Error(), "service.Main") {
			t.Error(err)
		}
		if err := place.Post(c.On(0), funds.Of("a"), credit{}, place.Named("n")); err == nil {
			t.Error("a post from outside took a name")
		}
	}, funds, job)
}

func TestServiceCron(t *testing.T) {
	needs.Time(t)
	var ran events
	run := func(_ context.Context, at time.Time) error { ran.add(at.Format("15:04")); return nil }
	before, after := place.Cron("export", "1,2,4 * * * *", run), place.Cron("export", "5 * * * *", run)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Pass(70 * time.Second)
		c.Kill(1)
		c.Pass(time.Minute)
		for _, node := range []int{1, 0, 2} {
			if node == 1 {
				must(t, c.Restart(1))
			}
			must(t, c.Update(node, after))
		}
		c.Pass(4 * time.Minute)
		ran.expect(t, "00:01", "00:02", "00:05")
	}, before)
}

func TestChangedCronReachesSleepingEntities(t *testing.T) {
	needs.Time(t)
	for _, change := range [][2]int{{4, 2}, {2, 4}} {
		var ran events
		m := newPostedTurn(func(*fund, *banyan.Self) error { ran.add(time.Now().Minute()); return nil })
		kind := func(minute int) *place.Kind[*fund] {
			return place.Entities("billed", func(_ context.Context, self *banyan.Self) (*fund, error) {
				return &fund{}, place.RemindCron(self, "bill", fmt.Sprint(minute, " 0 1 * *"), postedReminder{m.ID})
			}, place.Transactional(), place.Shards(2), place.Idle(time.Second))
		}
		before := kind(change[0])
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			for i := range 600 {
				must(t, turnOf(c.On(0), before.Of(fmt.Sprint(i)), func(f *fund, _ *banyan.Self) error {
					f.Cents++
					return nil
				}))
			}
			must(t, c.Update(0, kind(change[1])))
			c.Pass(5 * time.Minute)
			ran.expect(t, slices.Repeat([]string{fmt.Sprint(change[1])}, 600)...)
		}, before)
	}
}

func TestPauseAndUrgent(t *testing.T) {
	var ran events
	job := ran.job("paused", place.Concurrency(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		if nodeOf(c, 0).PauseJobs(c.On(0), "pasued") == nil {
			t.Error("an unknown type was paused")
		}
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), "paused"))
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
			return errors.Join(job.Add(self, "first"), job.Add(self, "second"), job.Add(self, "urgent", place.Urgent()))
		})
		c.Move(funds, "a", 1)
		c.Kill(1)
		c.Pass(20 * time.Second)
		ran.expect(t)
		holder := operatorOf(c, c.Where(funds, "a"))
		if list, err := holder.Jobs(c.On(0)); err != nil || len(list) != 1 || list[0].Waiting != 3 || !list[0].Paused {
			t.Error(list, err)
		}
		must(t, nodeOf(c, 0).ResumeJobs(c.On(0), "paused"))
		c.Pass(time.Second)
		ran.expect(t, "urgent", "first", "second")
	}, funds, job)
}
