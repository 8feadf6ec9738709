// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

type till struct{ Sales int }

var (
	tills = place.Entities("till", func(context.Context, *banyan.Self) (*till, error) { return &till{}, nil },
		place.Transactional(), place.Shards(2))
	errTillClosed = service.Error("till_closed", http.StatusConflict, "the till is closed")
)

type (
	sell       struct{ Refuse bool }
	sellLater  struct{}
	countSales struct{}
)

func (m sell) Call(t *till, _ *banyan.Self) (int, error) {
	t.Sales++
	if m.Refuse {
		return 0, errTillClosed
	}
	return t.Sales, nil
}

func (sellLater) Cast(t *till, _ *banyan.Self) error {
	t.Sales++
	return nil
}

func (countSales) Call(t *till, _ *banyan.Self) (int, error) { return t.Sales, nil }

func init() {
	banyan.RegisterCall[sell]("%till_sell")
	banyan.RegisterCast[sellLater]("%till_sell_later")
	banyan.RegisterCall[countSales]("%till_count")
}

var (
	saleJobs = place.Jobs("sale", func(ctx context.Context, key string) error {
		_, err := banyan.Call(ctx, tills.Of(key), sell{})
		return err
	})
	saleSignal = workflow.Signal[int]("sale")
	saleRuns   = workflow.Define("sales", func(r *workflow.Run, key string) (bool, error) {
		for i := 0; ; i++ {
			scope := r.Scope(fmt.Sprint(i))
			if _, err := workflow.Await(scope, saleSignal, 0); err != nil {
				return false, err
			}
			if _, err := workflow.Call(scope, "sell", tills.Of(key), sell{}); err != nil {
				return false, err
			}
		}
	})
)

// sellBy sells once at the till that is named like the way.
func sellBy(r *http.Request, way string, option ...banyan.CallOption) (err error) {
	ctx := r.Context()
	switch way {
	case "call":
		_, err = banyan.Call(ctx, tills.Of(way), sell{}, option...)
	case "read-first":
		if _, err := banyan.Call(ctx, tills.Of(way), countSales{}); err != nil {
			return err
		}
		_, err = banyan.Call(ctx, tills.Of(way), sell{}, option...)
	case "post":
		err = place.Post(ctx, tills.Of(way), sellLater{})
	case "job":
		if len(option) > 0 {
			return saleJobs.EnqueueOnce(ctx, option[0], way)
		}
		err = saleJobs.Enqueue(ctx, way)
	case "signal":
		if err := saleRuns.Start(ctx, way, way); err != nil {
			return err
		}
		err = saleSignal.Send(ctx, saleRuns.Of(way), 1, option...)
	}
	return err
}

var waysToSell = []string{"call", "read-first", "post", "job", "signal"}

// runTills serves a plain handler, which knows nothing of keys unless sale does.
func runTills(t *testing.T, sale func(r *http.Request, way string) error, test func(c tillClient)) {
	routes := service.HTTP(func(*service.Service) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			service.Answer(w, true, sale(r, r.URL.Path[1:]))
		})
	})
	servicetest.RunService(t, 2, func(c *servicetest.Cluster) { test(tillClient{c, t}) },
		tills, saleJobs, saleRuns, routes, servicetest.FewShards())
}

type tillClient struct {
	*servicetest.Cluster
	t *testing.T
}

func (c tillClient) send(node int, way, key, token, body string) (status int, p service.Problem) {
	r := httptest.NewRequest("POST", "/"+way, strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	r.Header.Set("Authorization", token)
	w := c.Serve(node, r)
	_ = json.Unmarshal(w.Body.Bytes(), &p) // a success has none
	c.Pass(5 * time.Second)
	return w.Code, p
}

// expect sends a request, and checks its status and the sales of its till afterwards.
func (c tillClient) expect(node int, way, key, token, body string, status, sales int) {
	c.t.Helper()
	got, p := c.send(node, way, key, token, body)
	n, err := banyan.Call(c.On(0), tills.Of(way), countSales{})
	if got != status || n != sales || err != nil {
		c.t.Errorf("%s with key %q of %s: got %d %+v and %d sales (%v), want %d and %d", way, key, token, got, p, n, err,
			status, sales)
	}
}

func TestKeyAppliesWithoutAnOption(t *testing.T) {
	runTills(t, func(r *http.Request, way string) error { return sellBy(r, way) }, func(c tillClient) {
		for _, way := range waysToSell {
			c.expect(0, way, "a,b", "ann", "", 400, 0)
			c.expect(0, way, way, "ann", "", 200, 1)
			c.expect(1, way, way, "ann", "", 200, 1)
			c.expect(0, way, way, "bob", "", 422, 1)
			c.expect(1, way, way, "ann", "other", 422, 1)
			c.expect(0, way, way+"2", "ann", "", 200, 2)
			c.expect(0, way, "", "ann", "", 200, 3)
			c.expect(0, way, "", "ann", "", 200, 4)
		}
	})
}

func TestExplicitKeyIsNotSharedBetweenRequests(t *testing.T) {
	runTills(t, func(r *http.Request, way string) error { return sellBy(r, way, service.Once(r)) }, func(c tillClient) {
		long := strings.Repeat("x", 100<<10)
		for _, way := range []string{"call", "job", "signal"} {
			c.expect(0, way, "k", "ann", "", 200, 1)
			c.expect(1, way, "k", "ann", "", 200, 1)
			c.expect(0, way, "k", "bob", "", 422, 1)
			c.expect(0, way, "k", "ann", "other", 422, 1)
			c.expect(0, way, "long", "ann", long, 200, 2)
			c.expect(1, way, "long", "ann", long, 200, 2)
			c.expect(1, way, "long", "bob", long, 422, 2)
		}
	})
}

func TestNamedUserMayRenewItsToken(t *testing.T) {
	userOf := func(r *http.Request) string { return r.Header.Get("Authorization")[:3] }
	check := func(c tillClient, way string) {
		c.expect(0, way, way, "ann-1", "", 200, 1)
		c.expect(1, way, way, "ann-2", "", 200, 1)
		c.expect(1, way, way, "ann-2", "other", 422, 1)
		c.expect(0, way, way, "bob-1", "", 200, 2)
	}
	runTills(t, func(r *http.Request, way string) error {
		return sellBy(service.ForUser(r, userOf(r)), way)
	}, func(c tillClient) {
		for _, way := range waysToSell {
			check(c, way)
		}
	})
	runTills(t, func(r *http.Request, way string) error { return sellBy(r, way, service.OnceFor(r, userOf(r))) },
		func(c tillClient) { check(c, "call") })
}

func TestRouteMayDropItsOption(t *testing.T) {
	var dropped, named atomic.Bool
	runTills(t, func(r *http.Request, way string) error {
		switch {
		case named.Load() && dropped.Load():
			r = service.ForUser(r, "ann")
		case named.Load():
			return sellBy(r, way, service.OnceFor(r, "ann"))
		case !dropped.Load():
			return sellBy(r, way, service.Once(r))
		}
		return sellBy(r, way)
	}, func(c tillClient) {
		for i, withUser := range []bool{false, true} {
			named.Store(withUser)
			for _, way := range []string{"call", "read-first", "job", "signal"} {
				dropped.Store(false)
				c.expect(0, way, way, "ann", "", 200, 2*i+1)
				dropped.Store(true)
				c.expect(1, way, way, "ann", "", 200, 2*i+1)
				// During that deploy, a repeat may also reach a node that still has the option.
				c.expect(1, way, way+"2", "ann", "", 200, 2*i+2)
				dropped.Store(false)
				c.expect(0, way, way+"2", "ann", "", 200, 2*i+2)
			}
		}
	})
}

func TestLookupBeforeTheUserIsKnown(t *testing.T) {
	runTills(t, func(r *http.Request, way string) error {
		if _, err := banyan.Call(r.Context(), tills.Of("sessions"), countSales{}); err != nil {
			return err
		}
		return sellBy(service.ForUser(r, r.Header.Get("Authorization")[:3]), way)
	}, func(c tillClient) {
		c.expect(0, "call", "k", "ann-1", "", 200, 1)
		c.expect(1, "call", "k", "ann-2", "", 200, 1)
		c.expect(0, "call", "k", "bob-1", "", 200, 2)
	})
}

func TestHandleAppliesTheKeyInAnotherServer(t *testing.T) {
	h := service.Handle(func(r *http.Request) (int, error) { return banyan.Call(r.Context(), tills.Of("a"), sell{}) })
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for range 2 {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(c.On(0), "POST", "/", nil)
			r.Header.Set("Idempotency-Key", "k")
			h(w, r)
			if got := strings.TrimSpace(w.Body.String()); got != "1" {
				t.Errorf("got %s, want the first sale", got)
			}
		}
	}, tills)
}

type tally struct{ Count int }

type bump struct{}

func (bump) Call(t *tally, _ *banyan.Self) (int, error) {
	t.Count++
	return t.Count, nil
}

func TestMaybeComesFromWhatWasSent(t *testing.T) {
	runTills(t, func(r *http.Request, path string) error {
		way, end, _ := strings.Cut(path, "/")
		err := sellBy(r, way)
		switch way {
		case "refused":
			_, err = banyan.Call(r.Context(), tills.Of(way), sell{Refuse: true})
		case "read":
			_, err = banyan.Call(r.Context(), tills.Of(way), countSales{})
		case "unsaved":
			process, _ := banyan.SpawnState(banyan.NodeOf(r.Context()), &tally{}) // the call reports a failure
			_, err = banyan.Call(r.Context(), process, bump{})
		}
		switch {
		case err != nil:
			return err
		case end == "busy":
			return place.ErrOutboxFull
		}
		return errTillClosed
	}, func(c tillClient) {
		for _, want := range []struct {
			path, key string
			status    int
			maybe     bool
		}{
			{"nothing/closed", "", 409, false},
			{"nothing/busy", "", 503, false},
			{"refused/", "", 409, false},
			{"refused/", "a", 409, false},
			{"refused/", "a", 409, false},
			{"read/busy", "", 503, false},
			{"call/closed", "", 409, true},
			{"call/busy", "", 504, true},
			{"post/busy", "", 504, true},
			{"job/busy", "", 504, true},
			{"signal/busy", "", 504, true},
			{"call/busy", "b", 503, true},
			{"post/busy", "c", 503, true},
			{"job/busy", "d", 503, true},
			{"signal/busy", "e", 503, true},
			{"unsaved/busy", "f", 504, true},
		} {
			if status, p := c.send(0, want.path, want.key, "ann", ""); status != want.status || p.Maybe != want.maybe {
				t.Errorf("%+v: got %d %+v", want, status, p)
			}
		}
	})
}
