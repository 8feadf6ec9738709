// SPDX-License-Identifier: Apache-2.0

package shop

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/service/servicetest"
)

// follow opens a stream on a node. The result disconnects, and returns the data of the events.
func follow(c *servicetest.Cluster, node int, path string) (disconnect func() []string) {
	ctx, cancel := context.WithCancel(c.On(node))
	w, done, h := httptest.NewRecorder(), make(chan struct{}), routes(c.Service(node))
	go func() {
		defer close(done)
		h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
	}()
	c.Pass(2 * time.Second)
	return func() (events []string) {
		cancel()
		<-done
		for line := range strings.Lines(w.Body.String()) {
			if data, ok := strings.CutPrefix(line, "data: "); ok {
				events = append(events, strings.TrimSpace(data))
			}
		}
		return events
	}
}

func TestLiveMatchesGet(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		play(t, c, []exchange{
			{"PUT /events/gala?seats=10&price=30", "", 200, ""},
			{"POST /wallets/ann/deposit?cents=50", "", 200, ""},
		})
		_, before := send(c, "GET /events/gala", "")
		holder := c.Where(events, "gala")
		disconnect := follow(c, (holder+1)%3, "/events/gala/live")
		c.Kill(holder)
		play(t, c, []exchange{{"POST /events/gala/seats/7/buy?wallet=ann", "b", 200, ""}})
		c.Pass(10 * time.Second)
		_, after := send(c, "GET /events/gala", "")
		got := disconnect()
		if len(got) < 2 || got[0] != before || got[len(got)-1] != after || after != `{"sold":{"7":"ann"},"pending":0}` {
			t.Errorf("events %q, want from %s to %s", got, before, after)
		}
	}, append(Parts, servicetest.FewShards())...)
}

func TestViewerCount(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		play(t, c, []exchange{
			{"PUT /events/gala?seats=10&price=30", "", 200, ""},
			{"PUT /events/other?seats=10&price=30", "", 200, ""},
		})
		counts := follow(c, 0, "/events/gala/viewers")
		defer follow(c, 0, "/events/other/live")()
		leave := follow(c, 1, "/events/gala/live")
		defer follow(c, 2, "/events/gala/live")()
		c.Kill(2)
		leave()
		c.Pass(time.Second)
		var want []string
		for _, n := range []string{"0", "1", "2", "1", "0"} {
			want = append(want, `{"seats":10,"viewers":`+n+`}`)
		}
		if got := counts(); !slices.Equal(got, want) {
			t.Errorf("events %q, want %q", got, want)
		}
	}, append(Parts, servicetest.FewShards())...)
}
