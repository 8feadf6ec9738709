// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service/servicetest"
)

var errCardDeclined = errors.New("the card was declined")

func init() { banyan.RegisterError("test_card_declined", errCardDeclined) }

// describeFailure returns what a program can learn from the error of OnFailure.
func describeFailure(err error) string {
	var facts []string
	for _, known := range []struct {
		fact  string
		holds bool
	}{
		{"declined", errors.Is(err, errCardDeclined)},
		{"coupon", errors.Is(err, errBadCoupon)},
		{"late", errors.Is(err, context.DeadlineExceeded)},
		{"maybe", place.Classify(err).Maybe},
	} {
		if known.holds {
			facts = append(facts, known.fact)
		}
	}
	return strings.Join(facts, " ")
}

// failureReports collects the calls of OnFailure by the argument of the job.
type failureReports struct{ byJob sync.Map }

type failureReport struct {
	facts string
	at    time.Time
}

func (r *failureReports) option() place.JobOption {
	return place.OnFailure(func(job string, err error) creditCent {
		r.byJob.Store(job, failureReport{describeFailure(err), time.Now()})
		return creditCent{}
	})
}

func (r *failureReports) expect(t *testing.T, job, facts string) (at time.Time) {
	t.Helper()
	stored, reported := r.byJob.Load(job)
	got, _ := stored.(failureReport)
	if !reported || got.facts != facts {
		t.Errorf("%s: got the report %v with %q, want %q", job, reported, got.facts, facts)
	}
	return got.at
}

func TestOnFailureGetsTheRealError(t *testing.T) {
	declined := place.Permanent(fmt.Errorf("bank: %w", errCardDeclined))
	continues := errors.New("stands for the result of Continue")
	cases := map[string]struct {
		errs []error
		want string
	}{
		"declined":       {[]error{declined}, "declined maybe"},
		"bare":           {[]error{errCardDeclined, errCardDeclined}, "declined maybe"},
		"declared":       {[]error{place.Permanent(errBadCoupon)}, "coupon maybe"},
		"plain":          {[]error{errors.New("no"), errors.New("no")}, "maybe"},
		"timeout":        {[]error{errors.New("no"), context.DeadlineExceeded}, "maybe"},
		"earlier":        {[]error{context.DeadlineExceeded, declined}, "declined maybe"},
		"throttled":      {[]error{place.NotNow(errRateLimit, time.Second), declined}, "declined maybe"},
		"waited":         {[]error{registry.ErrOffline, declined}, "declined maybe"},
		"slow":           {[]error{nil, declined}, "declined maybe"},
		"large":          {[]error{place.Permanent(errors.New(strings.Repeat("x", 1<<20)))}, "maybe"},
		"large declined": {[]error{place.Permanent(fmt.Errorf("%w: %s", errCardDeclined, strings.Repeat("x", 1<<20)))}, "declined maybe"},
		"unregistered":   {[]error{place.Permanent(place.Temporary(errors.New("no")))}, "maybe"},
	}
	attempts := map[string]*atomic.Int32{}
	for _, where := range []string{"here/", "worker/"} {
		for name := range cases {
			attempts[where+name] = new(atomic.Int32)
		}
	}
	run := func(ctx context.Context, job string) error {
		_, name, _ := strings.Cut(job, "/")
		err := cases[name].errs[attempts[job].Add(1)-1]
		if err == nil { // it hides its timeout
			<-ctx.Done()
			return errors.New("no answer")
		}
		if err == continues {
			return place.Continue(ctx, time.Second)
		}
		return err
	}
	var reports failureReports
	here := place.Jobs("here", run, place.MaxAttempts(2), reports.option())
	onWorker := place.Jobs("worker", run, place.MaxAttempts(2), reports.option(), place.Role("worker"))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		c.AddWithRoles("worker")
		c.Pass(time.Minute)
		c.Move(funds, "a", 0)
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) (err error) {
			for name := range cases {
				err = errors.Join(err, here.Add(self, "here/"+name), onWorker.Add(self, "worker/"+name))
			}
			return err
		})
		c.Pass(2 * time.Minute)
		for name, fc := range cases {
			reports.expect(t, "here/"+name, fc.want)
			reports.expect(t, "worker/"+name, fc.want)
		}
	}, funds, here, onWorker, servicetest.FewShards())
}

func TestOnFailureHasTheDoubtOfACrash(t *testing.T) {
	var began chan banyan.Atom
	var attempts atomic.Int32
	var reports failureReports
	charge := place.Jobs("charge", func(ctx context.Context, _ string) error {
		if attempts.Add(1) > 1 {
			return place.Permanent(errCardDeclined)
		}
		began <- banyan.NodeOf(ctx).Name()
		<-ctx.Done()
		return ctx.Err()
	}, reports.option())
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		began = make(chan banyan.Atom, 1)
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return charge.Add(self, "a") })
		c.Kill(c.Number(<-began))
		c.Pass(2 * time.Minute)
		reports.expect(t, "a", "declined maybe")
	}, funds, charge, servicetest.FewShards())
}

func TestDeadlineEndsAJobWhateverItWaitsFor(t *testing.T) {
	var reports failureReports
	var lastStart atomic.Int64
	declare := func(name string, run func(context.Context) error, opts ...place.JobOption) *place.Job[string] {
		return place.Jobs(name, func(ctx context.Context, _ string) error {
			lastStart.Store(time.Now().UnixNano())
			return run(ctx)
		}, append(opts, place.Deadline(time.Minute), place.JobTimeout(time.Hour), reports.option())...)
	}
	returns := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	hangs := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	cases := []struct {
		job   *place.Job[string]
		ahead int // jobs that come first
		want  string
	}{
		{declare("offline", returns(registry.ErrOffline)), 0, "late maybe"},
		{declare("throttled", returns(place.NotNow(errRateLimit, time.Hour))), 0, "late maybe"},
		{declare("polls", func(ctx context.Context) error { return place.Continue(ctx, time.Hour) }), 0, "late maybe"},
		{declare("fails", returns(errors.New("no"))), 0, "late maybe"},
		{declare("hangs", hangs), 0, "late maybe"},
		{declare("paused", returns(nil)), 0, "late"},
		{declare("no worker", returns(nil), place.Role("worker")), 0, "late"},
		{declare("rate", returns(nil), place.Rate(1, time.Hour)), 2, "late"},
		{declare("backlog", returns(nil), place.Rate(1, time.Hour)), 600, "late"},
	}
	declared := []place.Placed{funds, servicetest.FewShards()}
	for _, dc := range cases {
		declared = append(declared, dc.job)
	}
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), "paused"))
		c.Pass(time.Minute)
		began := time.Now()
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) (err error) {
			for i, dc := range cases {
				for range dc.ahead {
					err = errors.Join(err, dc.job.Add(self, "ahead"))
				}
				err = errors.Join(err, dc.job.Add(self, fmt.Sprint(i)))
			}
			return err
		})
		c.Pass(5 * time.Minute)
		must(t, nodeOf(c, 0).ResumeJobs(c.On(0), "paused"))
		c.Pass(2 * time.Hour)
		for i, dc := range cases {
			if after := reports.expect(t, fmt.Sprint(i), dc.want).Sub(began); after < time.Minute || after > 65*time.Second {
				t.Errorf("job %d was given up after %v, want a minute", i, after)
			}
		}
		if after := time.Unix(0, lastStart.Load()).Sub(began); after > time.Minute {
			t.Errorf("an attempt started after %v", after)
		}
	}, declared...)
}

func TestDeadlineCountsFromWhenAJobIsDue(t *testing.T) {
	var opened events
	var online atomic.Bool
	open := place.Jobs("open", func(_ context.Context, door string) error {
		if !online.Load() {
			return registry.ErrOffline
		}
		opened.add(door)
		return nil
	}, place.Deadline(time.Minute))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		must(t, open.Enqueue(c.On(0), "front"))
		must(t, open.Enqueue(c.On(0), "back", place.After(15*time.Minute)))
		c.Pass(30 * time.Second)
		must(t, c.Restart(0))
		must(t, c.Restart(1))
		c.Pass(12 * time.Minute)
		online.Store(true)
		c.Pass(10 * time.Minute)
		opened.expect(t, "back")

		letters := allDeadLetters(t, c)
		if !slices.EqualFunc(letters, []string{"the deadline has passed; the last error was: the client is not connected"},
			func(l place.DeadLetter, want string) bool { return l.Error == want }) {
			t.Fatalf("got the dead letters %+v, want one for the deadline", letters)
		}
		must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), letters[0].ID))
		c.Pass(time.Minute)
		opened.expect(t, "back", "front")
	}, open, servicetest.FewShards())
}

// A shard may find a retried dead letter only with its next poll, which can be later than the whole deadline.
func TestRetriedDeadLetterGetsItsWholeDeadline(t *testing.T) {
	var fixed atomic.Bool
	var left atomic.Int64
	job := place.Jobs("open", func(ctx context.Context, _ string) error {
		if !fixed.Load() {
			return place.Permanent(errors.New("jammed"))
		}
		deadline, _ := ctx.Deadline()
		left.Store(int64(time.Until(deadline)))
		return nil
	}, place.Deadline(2*time.Second))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for node := range 3 {
			fixed.Store(false)
			left.Store(0)
			must(t, job.Enqueue(c.On(0), "door"))
			c.Pass(11 * time.Second)
			fixed.Store(true)
			must(t, nodeOf(c, node).RetryDeadLetter(c.On(node), allDeadLetters(t, c)[0].ID))
			c.Pass(11 * time.Second)
			if got := time.Duration(left.Load()); got < 1900*time.Millisecond {
				t.Fatalf("after a retry on node %d, the job had %v of its two seconds", node, got)
			}
		}
	}, job, servicetest.FewShards())
}

func TestExpiryKeepsTheDeclaredError(t *testing.T) {
	errs := map[string]error{
		"fails":     errBadCoupon,
		"throttled": place.NotNow(errCardDeclined, time.Hour),
	}
	var reports failureReports
	job := place.Jobs("charge", func(_ context.Context, name string) error { return errs[name] }, place.Deadline(5*time.Second), reports.option())
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return errors.Join(job.Add(self, "fails"), job.Add(self, "throttled")) })
		c.Pass(time.Minute)
		reports.expect(t, "fails", "coupon late maybe")
		reports.expect(t, "throttled", "declined late maybe")
	}, funds, job, servicetest.FewShards())
}

func TestDeadlineOfCronCountsFromItsLastTime(t *testing.T) {
	var ran events
	cron := func(name, schedule string) place.Placed {
		return place.Cron(name, schedule, func(context.Context, time.Time) error {
			ran.add(name)
			return nil
		}, place.Deadline(10*time.Minute))
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) { // the clock begins at midnight
		c.Pass(time.Minute)
		c.Kill(0)
		c.Pass(3 * time.Hour)
		must(t, c.Restart(0))
		c.Pass(3 * time.Minute)
		ran.expect(t, "hourly")
		if letters := allDeadLetters(t, c); len(letters) != 1 || letters[0].Name != "door" {
			t.Errorf("got the dead letters %+v, want that of the door", letters)
		}
	}, funds, cron("door", "0 2 * * *"), cron("hourly", "0 * * * *"))
}
