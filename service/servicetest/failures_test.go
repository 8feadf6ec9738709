// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

var (
	errMailDown = errors.New("the mail server is down")
	errOwnEOF   = errors.New("EOF")
	errOwnStop  = errors.New("context canceled")
	errNoStamps = service.Error("failures_no_stamps", http.StatusPaymentRequired, "no stamps")
)

// mailroom returns the errors that a test has scripted.
type mailroom struct {
	Reports, Matched int
}

type (
	failAtOnce struct{}
	sendLetter struct{}
	letterDue  struct{}
	addLetter  struct{}
	letterLost struct{ Matches bool }
)

var (
	nextResult atomic.Pointer[func() error]
	letterJob  atomic.Pointer[func(*banyan.Self) error]
)

func (failAtOnce) Call(*mailroom, *banyan.Self) (int, error) {
	return 0, fmt.Errorf("send: %w", errors.Join(errMailDown, errOwnEOF, errOwnStop))
}
func (sendLetter) Cast(*mailroom, *banyan.Self) error { return (*nextResult.Load())() }
func (letterDue) Cast(*mailroom, *banyan.Self) error  { return (*nextResult.Load())() }
func (addLetter) Call(_ *mailroom, self *banyan.Self) (int, error) {
	return 0, (*letterJob.Load())(self)
}

func (m letterLost) Cast(r *mailroom, _ *banyan.Self) error {
	r.Reports++
	if m.Matches {
		r.Matched++
	}
	return nil
}

func init() {
	banyan.RegisterCall[failAtOnce]("%failures_fail")
	banyan.RegisterCall[addLetter]("%failures_add")
	banyan.RegisterCast[sendLetter]("%failures_send")
	banyan.RegisterCast[letterLost]("%failures_lost")
	place.RegisterReminder[letterDue]("failures_due")
}

var mailrooms = place.Entities("mailroom", func(context.Context, *banyan.Self) (*mailroom, error) {
	return &mailroom{}, nil
}, place.Transactional(), place.RetryFor(time.Hour))

// inMailroom runs f in a turn of an entity.
func inMailroom(t *testing.T, c *servicetest.Cluster, f func(*banyan.Self) error) {
	t.Helper()
	letterJob.Store(&f)
	if _, err := banyan.Call(c.On(0), mailrooms.Of("main"), addLetter{}); err != nil {
		t.Fatal(err)
	}
}

func TestEachRoundHasAllRetries(t *testing.T) {
	for _, limit := range []place.JobOption{place.MaxAttempts(2), place.RetryFor(time.Minute)} {
		var runs atomic.Int32
		job := place.Jobs("rounds", func(ctx context.Context, _ int) error {
			n := int(runs.Add(1))
			if want := 2 - n%2; place.Attempt(ctx) != want {
				t.Errorf("run %d is attempt %d, want %d", n, place.Attempt(ctx), want)
			}
			switch {
			case n == 10:
				return nil
			case n%2 == 1:
				return errMailDown
			}
			return place.Continue(ctx, 2*time.Minute)
		}, limit)
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			if err := job.Enqueue(c.On(0), 0); err != nil {
				t.Fatal(err)
			}
			c.Pass(10 * time.Minute)
			if runs.Load() != 10 {
				t.Errorf("the job was given up after %d runs", runs.Load())
			}
		}, job, servicetest.FewShards())
	}
}

func TestWaitsDoNotUseUpRetryFor(t *testing.T) {
	for _, work := range []string{"job", "step", "post", "reminder"} {
		t.Run(work, func(t *testing.T) {
			var runs atomic.Int32
			next := func() error {
				switch runs.Add(1) {
				case 1, 3:
					return errMailDown
				case 2:
					return place.NotNow(errMailDown, 61*time.Minute)
				}
				return nil
			}
			nextResult.Store(&next)
			job := place.Jobs("waits", func(context.Context, int) error { return next() }, place.RetryFor(time.Hour))
			flow := workflow.Define("waits", func(r *workflow.Run, _ int) (int, error) {
				step := func(context.Context, int) (int, error) { return 0, next() }
				return workflow.Step(r, "send", step, 0, workflow.RetryFor(time.Hour))
			})
			servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
				inMailroom(t, c, func(self *banyan.Self) error {
					switch work {
					case "job":
						return job.Enqueue(self, 0)
					case "step":
						return flow.Start(self, "1", 0)
					case "post":
						return place.Post(self, mailrooms.Of("other"), sendLetter{})
					}
					return place.Remind(self, "due", time.Now().Add(time.Second), letterDue{})
				})
				c.Pass(63 * time.Minute)
				if runs.Load() != 4 {
					t.Errorf("it has run %d times, want 4", runs.Load())
				}
			}, job, flow, mailrooms, servicetest.FewShards())
		})
	}
}

func TestErrorOfFailedRunIsFinal(t *testing.T) {
	for name, test := range map[string]struct {
		err, is error
		status  int
	}{
		"plain":     {errMailDown, errMailDown, 422},
		"expired":   {place.NotNow(errMailDown, time.Second), errMailDown, 500},
		"timeout":   {banyan.ErrTimeout, banyan.ErrTimeout, 500},
		"temporary": {place.Temporary(errMailDown), errMailDown, 500},
		"network":   {io.EOF, io.EOF, 500},
		"declared":  {errors.Join(errNoStamps, context.Canceled), errNoStamps, 402},
	} {
		t.Run(name, func(t *testing.T) {
			flow := workflow.Define("final", func(r *workflow.Run, _ int) (int, error) {
				step := func(context.Context, int) (int, error) { return 0, test.err }
				return workflow.Step(r, "send", step, 0, workflow.MaxAttempts(2), workflow.Deadline(3*time.Second))
			})
			wait := func(ctx context.Context) error {
				_, err := flow.Wait(ctx, "1")
				return fmt.Errorf("wait: %w", err)
			}
			var runs atomic.Int32
			job := place.Jobs("final", func(ctx context.Context, _ int) error {
				runs.Add(1)
				return wait(ctx)
			})
			route := service.HTTP(func(*service.Service) http.Handler {
				return service.Handle(func(r *http.Request) (string, error) { return "", wait(r.Context()) })
			})
			servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
				if err := errors.Join(flow.Start(c.On(0), "1", 0), job.Enqueue(c.On(0), 0)); err != nil {
					t.Fatal(err)
				}
				c.Pass(time.Minute)
				err := wait(c.On(0))
				class := place.Classify(err)
				if class.Temporary || !class.Permanent || class.RetryAfter != 0 || !errors.Is(err, test.is) {
					t.Errorf("got %v, with class %+v", err, class)
				}
				if place.Classify(test.err).Maybe && !class.Maybe {
					t.Error("the doubt is lost")
				}
				if again := place.Classify(place.NotNow(err, time.Second)); !again.Temporary || again.Permanent {
					t.Errorf("with NotNow, the class is %+v", again)
				}
				if status := c.Serve(0, httptest.NewRequest("GET", "/", nil)).Code; status != test.status {
					t.Errorf("%v has the status %d, want %d", err, status, test.status)
				}
				if runs.Load() != 1 {
					t.Errorf("the job that waits has run %d times", runs.Load())
				}
			}, flow, job, route, servicetest.FewShards())
		})
	}
}

func TestUnregisteredErrorMatchesInReplies(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		for i := range 6 { // the last three get the stored replies
			_, err := banyan.Call(c.On(i%3), mailrooms.Of("main"), failAtOnce{}, place.Once(strconv.Itoa(i%3)))
			if !errors.Is(err, errMailDown) || !errors.Is(err, errOwnEOF) || !errors.Is(err, errOwnStop) {
				t.Errorf("call %d: %#v has lost a sentinel", i, err)
			}
			if errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) || place.Classify(err) != (place.ErrorClass{}) {
				t.Errorf("call %d: %v is judged by its text: %+v", i, err, place.Classify(err))
			}
		}
	}, mailrooms, servicetest.FewShards())
}

func TestUnregisteredErrorMatchesInOnFailure(t *testing.T) {
	results := []error{
		place.Permanent(errMailDown),
		place.NotNow(errMailDown, time.Hour), // it expires
		place.Permanent(fmt.Errorf("%100000s: %w", "too long to be stored", errMailDown)),
	}
	job := place.Jobs("lost", func(_ context.Context, i int) error { return results[i] }, place.Deadline(time.Second),
		place.OnFailure(func(_ int, err error) letterLost { return letterLost{errors.Is(err, errMailDown)} }))
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		for i := range results {
			inMailroom(t, c, func(self *banyan.Self) error { return job.Enqueue(self, i) })
		}
		c.Pass(time.Minute)
		got, _, err := mailrooms.Peek(c.On(0), "main")
		if err != nil || got.Reports != len(results) || got.Matched != len(results) {
			t.Errorf("got %+v, %v", got, err)
		}
	}, job, mailrooms, servicetest.FewShards())
}
