// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/supervisor"
)

func countStarts(n *atomic.Int64) service.Option {
	return service.Start(func(context.Context, *service.Service) error { n.Add(1); return nil })
}

type Rates interface{ Source() string }

type fakeRates struct{ node banyan.Atom }

func (f fakeRates) Source() string { return "fake on " + string(f.node) }

type quoter struct{ source string }

func newQuoter(_ context.Context, self *banyan.Self) (*quoter, error) {
	return &quoter{service.Use[Rates](self).Source()}, nil
}

type quote struct{}

func (quote) Call(q *quoter, self *banyan.Self) (string, error) {
	return q.source + ", " + service.Use[Rates](self).Source(), nil
}

func init() { banyan.RegisterCall[quote]("%quote") }

func echo(*service.Service) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/slow" {
			<-time.After(2 * time.Second)
		}
		fmt.Fprint(w, r.Header.Get("X-User"), " ", string(body), " ", service.Use[Rates](r.Context()).Source())
	})
}

func TestDependenciesAndRequests(t *testing.T) {
	needs.Time(t)
	quoters := place.Entities("quoter", newQuoter, place.Unsaved(), place.Shards(4))
	parts := []any{quoters, service.HTTP(echo), service.With(banyan.WithMaxProcesses(5000)),
		service.Provide(func(context.Context, *service.Service) (Rates, error) { return nil, errors.New("not replaced") })}
	fake := service.Provide(func(_ context.Context, s *service.Service) (Rates, error) {
		return fakeRates{s.Node.Name()}, nil
	})
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		post := func(node int, path string) *httptest.ResponseRecorder {
			r := httptest.NewRequest("POST", path, strings.NewReader("tea"))
			r.Header.Set("X-User", "ann")
			return c.Serve(node, r)
		}
		for i := range 3 {
			source := fmt.Sprintf("fake on n%d@sim", i)
			c.Move(quoters, "k", i)
			if got, err := banyan.Call(c.On(0), quoters.Of("k"), quote{}); err != nil || got != source+", "+source {
				t.Errorf("node %d: the entity returned %q, %v", i, got, err)
			}
			if got := post(i, "/").Body.String(); got != "ann tea "+source {
				t.Errorf("node %d: the route returned %q", i, got)
			}
			if s := c.Service(i); service.Use[*db.DB](c.On(i)) != s.DB || s.Node.MaxProcesses() != 5000 {
				t.Errorf("node %d has the wrong database or options", i)
			}
		}
		var work sync.WaitGroup
		work.Go(func() { wantText(t, post(1, "/slow").Body.String(), `"maybe":true`) })
		c.Pass(time.Second)
		c.Kill(1)
		work.Wait()
		wantText(t, post(1, "/").Body.String(), "the node is down")
		if err := c.Restart(1); err != nil {
			t.Error(err)
		}
		if w := c.Serve(1, httptest.NewRequest("GET", "/health/ready", nil)); w.Code != http.StatusOK {
			t.Errorf("the restarted node is not ready: %d %s", w.Code, w.Body)
		}
	}, append(parts, fake)...)
}

// journal records the order of starts and stops.
type journal struct {
	mu     sync.Mutex
	events []string
}

func (j *journal) add(event string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events = append(j.events, event)
}

func (j *journal) take() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	text := strings.Join(j.events, ", ")
	j.events = nil
	return text
}

func (j *journal) Close() error { j.add("close"); return nil }

type journaled struct{ name string }

func startJournaled(name string) func(context.Context, *banyan.Self) (*journaled, error) {
	return func(context.Context, *banyan.Self) (*journaled, error) { return &journaled{name}, nil }
}

func (j *journaled) Terminate(self *banyan.Self, _ error) {
	service.Use[*journal](self).add("stop " + j.name)
}

func TestOptionsRunInOrder(t *testing.T) {
	j := new(journal)
	const starts = "provide, before, start, http"
	const stops = "stop singleton, stop worker, close"
	var life context.Context
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		c.Pass(time.Minute)
		if got := j.take(); got != starts || life.Err() != nil {
			t.Errorf("start: %s; context: %v", got, life.Err())
		}
		var work sync.WaitGroup
		work.Go(func() { c.Serve(0, httptest.NewRequest("GET", "/", nil)) })
		first := life
		if err := c.Restart(0); err != nil || first.Err() == nil {
			t.Errorf("restart: %v; earlier context: %v", err, first.Err())
		}
		work.Wait()
		if got := j.take(); got != "request, "+stops+", "+starts {
			t.Errorf("restart: %s", got)
		}
	},
		service.HTTP(func(*service.Service) http.Handler {
			j.add("http")
			return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				<-time.After(time.Second)
				j.add("request")
			})
		}),
		service.Start(func(ctx context.Context, _ *service.Service) error { life = ctx; j.add("start"); return nil }),
		place.Singleton("single", startJournaled("singleton"), place.Unsaved()),
		service.Provide(func(context.Context, *service.Service) (*journal, error) { j.add("provide"); return j, nil }),
		service.Before(func(ctx context.Context, s *service.Service) (service.Running, error) {
			service.Use[*journal](ctx).add("before")
			return app.Start(ctx, s.Node, supervisor.New("own", supervisor.OneForOne, supervisor.Worker("w", startJournaled("worker"))))
		}))
	if got := j.take(); got != stops {
		t.Errorf("stop: %s", got)
	}
}

func TestMissingDependency(t *testing.T) {
	use := func(ctx context.Context) (message string) {
		defer func() { message = fmt.Sprint(recover()) }()
		service.Use[Rates](ctx)
		return ""
	}
	wantText(t, use(t.Context()), "the context belongs to no node")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		wantText(t, use(c.On(0)), "service.Use[servicetest_test.Rates]: not provided on node n0@sim", "*db.DB", "pass service.Provide")
	})
}

func TestFailedProvide(t *testing.T) {
	if inChild() {
		servicetest.RunService(t, 1, func(*servicetest.Cluster) { panic("f was called") },
			service.Provide(func(context.Context, *service.Service) (Rates, error) { return nil, errors.New("no API key") }))
		return
	}
	wantText(t, runChild(t), "start node 0: provide servicetest_test.Rates: no API key")
}

// exited is a service.Running that has failed.
type exited struct{}

func (exited) Done() <-chan struct{}      { done := make(chan struct{}); close(done); return done }
func (exited) Wait() error                { return errors.New("the tree gave up") }
func (exited) Stop(context.Context) error { return nil }

func TestExitOfBeforeFailsTest(t *testing.T) {
	if inChild() {
		servicetest.RunService(t, 1, func(*servicetest.Cluster) {},
			service.Before(func(context.Context, *service.Service) (service.Running, error) { return exited{}, nil }))
		return
	}
	wantText(t, runChild(t), "what service.Before started has exited", "the tree gave up")
}

type writeRecord struct{}

func init() { banyan.RegisterCall[writeRecord]("%write_record") }

func (writeRecord) Call(_ *wallet, self *banyan.Self) (int, error) {
	self.Node().Logger().Info("a record of the program")
	logqueue.Of(self.Node()).Warn("a warning of the library")
	return 0, nil
}

func TestLogFilter(t *testing.T) {
	needs.Time(t)
	if inChild() {
		saved := place.Entities("saved", newWallet, place.Saved(), place.Shards(4))
		servicetest.Run(t, 3, func(c *servicetest.Cluster) {
			node := c.Where(saved, "k")
			_, _ = banyan.Call(c.On(node), saved.Of("k"), writeRecord{})
			c.Kill(node)
			t.Error("the failure")
		}, saved)
		return
	}
	out := runChild(t)
	wantText(t, out, "a record of the program", "a warning of the library", "the failure")
	if strings.Count(out, "level=") != 2 {
		t.Errorf("want two log records, got:\n%s", out)
	}
	wantText(t, runChild(t, "BANYAN_TEST_LOG=all"), "level=INFO msg=\"node joined the cluster")
}
