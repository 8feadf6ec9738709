// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
)

func TestHealth(t *testing.T) {
	n := banyantest.Node(t)
	ask := func(path string, o health.Options) (int, string) {
		w := httptest.NewRecorder()
		health.Handler(n, o).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		return w.Code, w.Body.String()
	}
	for _, c := range []struct {
		path string
		o    health.Options
		code int
		body string
	}{
		{"/health/live", health.Options{}, 200, "live\n"},
		{"/health/ready", health.Options{}, 200, "ready\n"},
		{"/health/ready", health.Options{Cluster: true}, 503, "not ready\nnode has not joined its cluster\n"},
		{"/health/ready", health.Options{Checks: []func(context.Context) error{func(context.Context) error { return errors.New("the printer has no paper") }}}, 503,
			"not ready\nthe printer has no paper\n"},
		{"/health/other", health.Options{}, 404, "404 page not found\n"},
	} {
		if code, body := ask(c.path, c.o); code != c.code || body != c.body {
			t.Errorf("%s: %d %q, want %d %q", c.path, code, body, c.code, c.body)
		}
	}
	n.SetDraining(true)
	if code, body := ask("/health/ready", health.Options{}); code != 503 || body != "not ready\nnode is draining\n" {
		t.Errorf("draining: %d %q", code, body)
	}
}

// electing is a database whose tables cannot be listed now.
type electing struct{ *opsfake.Database }

func (electing) ListTables(self *banyan.Self) ([]ops.DatabaseTable, error) {
	return opsfake.Hang[[]ops.DatabaseTable](self)
}

// A probe waits for no other node, and has its answer also if a check hangs or panics.
func TestProbeIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hanging atomic.Int32
		n := banyantest.Node(t)
		opsfake.Serve(t, n, ops.DatabaseFeature, &electing{opsfake.DatabaseOf()})
		h := health.Handler(n, health.Options{Checks: []func(context.Context) error{
			func(context.Context) error { hanging.Add(1); <-t.Context().Done(); return nil },
			func(context.Context) error { panic("no paper") },
			func(context.Context) error { return nil },
		}})
		for i := range 40 {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/health/ready", nil))
			if w.Code != 503 || i == 0 && w.Body.String() != "not ready\ncheck 1 timed out\ncheck 2 panicked: no paper\n" {
				t.Fatalf("%d %q", w.Code, w.Body)
			}
		}
		if hanging.Load() > 16 {
			t.Errorf("%d calls hang", hanging.Load())
		}
	})
}

func TestFullNodeIsAlive(t *testing.T) {
	n, err := banyan.Start("full@127.0.0.1", banyan.WithMaxProcesses(20))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(t.Context())
	for err == nil {
		_, err = banyan.SpawnState(n, new(int))
	}
	if err := health.Live(t.Context(), n); err != nil {
		t.Error(err)
	}
}
