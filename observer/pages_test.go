// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"compress/gzip"
	"context"
	"fmt"
	"html/template"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

func says(t *testing.T, h http.Handler, path string, code int, text string) {
	t.Helper()
	if w := request(h, "GET", path, withLink, nil); w.Code != code || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%s: %d, want %d with %q:\n%s", path, w.Code, code, text, w.Body)
	}
}

func newSecretive(context.Context, *banyan.Self) (*secretive, error) { return &secretive{}, nil }

// workers starts a supervisor with so many children, which are registered as name_0 and so on.
func workers(t testing.TB, n *banyan.Node, name string, s supervisor.Strategy, count int) {
	t.Helper()
	var items []supervisor.Item
	for i := range count {
		id := fmt.Sprint(name, "_", i)
		items = append(items, supervisor.Worker(id, newSecretive, supervisor.With(banyan.Name(banyan.Atom(id)))))
	}
	if _, err := supervisor.New(name, s, items...).Start(n); err != nil {
		t.Fatal(err)
	}
}

func pidOf(n *banyan.Node, name banyan.Atom) string {
	pid, _ := n.Whereis(name)
	return url.QueryEscape(pid.String())
}

// A first visit is a page whose lists are full, its first update, the style, the script and the icon.
func TestFirstVisit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		for i := range 10 {
			workers(t, n, fmt.Sprint("shop", i), supervisor.OneForOne, 60)
		}
		h := New(n, Options{})
		for _, page := range []string{"/", "/processes", "/tree"} {
			size := 0
			for _, path := range []string{page, page + "?live=1", "/files/observer.css", "/files/observer.js", "/files/icon.svg"} {
				w := request(h, "GET", path, withLink, nil, "Accept-Encoding", "br, gzip")
				size += w.Body.Len()
				z, err := gzip.NewReader(w.Body)
				if err != nil {
					t.Fatal(path, err)
				}
				plain := request(h, "GET", path, withLink, nil, "Accept-Encoding", "gzip;q=0")
				if b, err := io.ReadAll(z); err != nil || w.Code != http.StatusOK || string(b) != plain.Body.String() {
					t.Errorf("%s: %d, %v", path, w.Code, err)
				}
			}
			t.Logf("%s: %d bytes", page, size)
			if size > 60_000 {
				t.Error("that is more than 60 kB")
			}
		}
	})
}

// wrapped is an observer behind a middleware.
type wrapped struct {
	http.Handler
	o *Observer
}

func (w wrapped) Secret() string { return w.o.Secret() }

// What the program gives may panic or hang, and its middleware may be unable to flush. Pages are answered all the same.
func TestProgramsOwnParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		o := New(banyantest.Node(t), Options{Sheets: []Sheet{
			{Path: "panics", Show: func(context.Context) (template.HTML, error) { panic("no paper") }},
			{Path: "hangs", Show: func(context.Context) (template.HTML, error) { calls.Add(1); <-t.Context().Done(); return "", nil }},
		}})
		h := wrapped{http.TimeoutHandler(o, time.Minute, ""), o}
		says(t, h, "/panics", 500, "no paper")
		says(t, h, "/hangs", 504, "has not returned")
		says(t, h, "/hangs", 504, "has not returned")
		says(t, h, "/?live=1", 200, "The cluster is healthy")
		says(t, h, "/node?name=x&format=json", 404, "Node not found")
		if calls.Load() != 1 {
			t.Errorf("%d calls hang", calls.Load())
		}
	})
}

// A browser abandons the first request of a double click.
func TestActionOfASheetOutlivesItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, abandon := context.WithCancel(t.Context())
		finished := false
		o := New(banyantest.Node(t), Options{Local: Operator, Sheets: []Sheet{{
			Path: "refunds",
			Show: func(context.Context) (template.HTML, error) { return "", nil },
			Act: func(ctx context.Context, _ func(string) string) (string, error) {
				abandon()
				finished = backoff.Sleep(ctx, time.Second)
				return "", nil
			},
		}}})
		r := httptest.NewRequestWithContext(ctx, "POST", "/refunds", nil)
		r.Header.Set("Authorization", "Bearer "+o.Secret())
		o.ServeHTTP(httptest.NewRecorder(), r)
		if !finished {
			t.Error("the action has not run to its end")
		}
	})
}

func TestConsequenceOfAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		workers(t, n, "shop", supervisor.OneForAll, 80)
		h := New(n, Options{Local: Operator})
		says(t, h, "/act?do=kill&pid="+pidOf(n, "shop_1"), 200, "along with all its other children")
		says(t, h, "/act?do=kill&pid="+pidOf(n, "shop_79"), 200, "may restart it")
	})
}

// Nodes that differ by their hosts only are told apart, one that joins can be chosen, and the map shows a bad link.
func TestNodesOnPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const a, b = "shop@shop-0.nodes", "shop@shop-1.nodes"
		sim := banyantest.Cluster(t, banyantest.Nodes(a, b))
		h := New(sim.Node(a), Options{})
		says(t, h, "/processes", 200, `<option value="`+a)
		sim.Connect(a, b)
		sysmon.Start(sim.Node(a)).AddSource(func(time.Time) []sysmon.Reading {
			return []sysmon.Reading{{Kind: sysmon.Flapping, On: b, Over: true}}
		})
		<-time.After(3 * time.Second)
		says(t, h, "/processes", 200, `<option value="`+b)
		says(t, h, "/map", 200, ">shop@shop-1</th>")
		says(t, h, "/map", 200, "<strong>link comes and goes</strong>")
	})
}
