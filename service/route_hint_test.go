// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type beacon struct{ Calls int }

// locateBeacon returns the node of a beacon.
type locateBeacon struct {
	Next string // the key of a beacon that this one calls
	Fail bool
}

func (m locateBeacon) Call(b *beacon, self *banyan.Self) (banyan.Atom, error) {
	b.Calls++
	if m.Fail {
		return "", errors.New("refused")
	}
	if m.Next != "" {
		return banyan.Call(self, beacons.Of(m.Next), locateBeacon{})
	}
	return self.PID().Node, nil
}

func newBeacon(context.Context, *banyan.Self) (*beacon, error) { return &beacon{}, nil }

var beacons = place.Entities("beacon", newBeacon, place.Transactional(), place.Shards(12))

func init() { banyan.RegisterCall[locateBeacon]("%locate_beacon") }

// hintRoutes uses the beacons "first" and "other" of the query in the way that the path names.
func hintRoutes(s *service.Service) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first := r.FormValue("first")
		other := r.FormValue("other")
		call := func(ctx context.Context, key string, m locateBeacon) {
			_, _ = banyan.Call(ctx, beacons.Of(key), m) // the tests look only at the headers
		}
		ctx := r.Context()
		switch r.URL.Path {
		case "/answer":
			node, err := banyan.Call(ctx, beacons.Of(first), locateBeacon{})
			service.Answer(w, node, err)
		case "/error":
			node, err := banyan.Call(ctx, beacons.Of(first), locateBeacon{Fail: true})
			service.Answer(w, node, err)
		case "/silent":
			call(ctx, first, locateBeacon{})
		case "/two":
			call(ctx, first, locateBeacon{})
			call(ctx, other, locateBeacon{})
		case "/nested":
			call(ctx, first, locateBeacon{Next: other})
		case "/excluded":
			call(s.Node.Context(context.Background()), other, locateBeacon{})
			call(ctx, first, locateBeacon{})
		case "/concurrent":
			var calls sync.WaitGroup
			for range 8 {
				calls.Go(func() { call(ctx, first, locateBeacon{}) })
			}
			calls.Wait()
		case "/stream":
			call(ctx, first, locateBeacon{})
			w.(http.Flusher).Flush()
		case "/late":
			w.(http.Flusher).Flush()
			call(ctx, first, locateBeacon{})
		case "/copied":
			w.Header().Set("Banyan-Node", "7")
			w.Header().Set("Banyan-Holder", "7")
		}
	})
}

// beaconOn returns the key of a beacon on a node.
func beaconOn(t *testing.T, c *servicetest.Cluster, node int) string {
	t.Helper()
	for i := range 1000 {
		if key := strconv.Itoa(i); c.Where(beacons, key) == node {
			return key
		}
	}
	t.Fatalf("node %d has no shard", node)
	return ""
}

// askForHints returns the response header as it was sent.
func askForHints(c *servicetest.Cluster, node int, url string) http.Header {
	r := httptest.NewRequest("POST", url, nil)
	r.Header.Set("Banyan-Route", "1")
	return c.Serve(node, r).Result().Header
}

func TestRouteHints(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		var ids []string
		for node := range 3 {
			id := askForHints(c, node, "/").Get("Banyan-Node")
			if n, err := strconv.ParseUint(id, 10, 32); err != nil || n == 0 || slices.Contains(ids, id) {
				t.Fatalf("node %d has the id %q, and the others %q", node, id, ids)
			}
			ids = append(ids, id)
		}
		first := beaconOn(t, c, 1)
		query := "?first=" + first + "&other=" + beaconOn(t, c, 2)
		for _, route := range []struct{ path, holder string }{
			{"/answer", ids[1]},
			{"/error", ids[1]},
			{"/silent", ids[1]},
			{"/two", ids[1]},
			{"/nested", ids[1]},
			{"/excluded", ids[1]},
			{"/concurrent", ids[1]},
			{"/stream", ids[1]},
			{"/late", ""},
			{"/copied", ""},
		} {
			for node, id := range ids {
				got := askForHints(c, node, route.path+query)
				if got.Get("Banyan-Node") != id || got.Get("Banyan-Holder") != route.holder {
					t.Errorf("%s on node %d: got %v, want node %s and holder %q", route.path, node, got, id, route.holder)
				}
			}
		}

		plain := c.Serve(0, httptest.NewRequest("POST", "/answer"+query, nil)).Result().Header
		if hasRouteHints(plain) {
			t.Errorf("a request without Banyan-Route got %v", plain)
		}

		c.Move(beacons, first, 2)
		if got := askForHints(c, 0, "/answer"+query).Get("Banyan-Holder"); got != ids[2] {
			t.Errorf("after a move: got holder %q, want %s", got, ids[2])
		}
	}, beacons, service.HTTP(hintRoutes))
}

func hasRouteHints(h http.Header) bool {
	return h.Get("Banyan-Node") != "" || h.Get("Banyan-Holder") != ""
}

// A client may repeat a request through another proxy, which does not ask for hints.
func TestRouteHeaderIsNotPartOfARequest(t *testing.T) {
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		for _, asks := range []bool{true, false} {
			r := httptest.NewRequest("POST", "/", nil) // its message has the time, so only the requests can match
			r.Header.Set("Idempotency-Key", "k")
			if asks {
				r.Header.Set("Banyan-Route", "1")
			}
			if w := c.Serve(0, r); w.Body.String() != "1\n" {
				t.Errorf("got %d %s, want the first reply", w.Code, w.Body)
			}
			c.Pass(time.Millisecond)
		}
	}, turnstiles, service.HTTP(turnstileRoutes))
}
