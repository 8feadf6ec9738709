// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// watcher records what Watch yields.
type watcher struct {
	t   *testing.T
	key string

	mu   sync.Mutex
	seen []*patron
	err  error
}

func (b patronBuild) watch(t *testing.T, ctx context.Context, key string) *watcher {
	w := &watcher{t: t, key: key}
	go func() { // exits with the test's context
		for p, err := range b.Watch(ctx, key) {
			w.mu.Lock()
			w.err = err
			if err == nil {
				w.seen = append(w.seen, p)
			}
			w.mu.Unlock()
		}
	}()
	return w
}

func (w *watcher) result() ([]*patron, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen, w.err
}

func (w *watcher) expect(want *patron) {
	w.t.Helper()
	seen, err := w.result()
	if err != nil || len(seen) == 0 {
		w.t.Fatalf("the watcher of %s has %d states, and the error %v", w.key, len(seen), err)
	}
	got, _ := json.Marshal(seen[len(seen)-1])
	if wanted, _ := json.Marshal(want); string(got) != string(wanted) {
		w.t.Errorf("the watcher of %s has %s, want %s", w.key, got, wanted)
	}
}

func TestWatchFollowsSleepMovesFailuresAndDeletion(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(0)
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		client := c.Dial("cli@sim")
		watchers := []*watcher{b.watch(t, c.On(0), "ann"), b.watch(t, c.On(0), "ann"), b.watch(t, client, "ann")}
		steps := 0
		step := func(change func()) {
			t.Helper()
			change()
			c.Pass(time.Second) // less than a poll takes
			steps++
			for _, w := range watchers {
				w.expect(b.peek(t, c.On(0), "ann"))
				if seen, _ := w.result(); len(seen) != steps {
					t.Fatalf("%d states after %d changes", len(seen), steps)
				}
			}
		}
		visits := func(m visit) func() { return func() { b.visit(t, c.On(0), "ann", m) } }
		step(func() {})
		step(visits(visit{Cents: 1}))
		step(visits(visit{Book: "Emma"})) // only an element changes
		c.Pass(time.Minute)
		if awake(c, 5) != 0 {
			t.Error("watching keeps the entity awake")
		}
		step(visits(visit{Cents: 1}))
		c.Move(b, "ann", 3)
		step(visits(visit{Cents: 1}))
		for _, fail := range []func(node int){c.Kill, func(node int) { c.Sim.PowerOff(string(name(node))) }, c.Stop} {
			c.Move(b, "ann", 4)
			fail(4)
			c.Pass(3 * time.Second)
			step(visits(visit{Cents: 1}))
			if err := c.Restart(4); err != nil {
				t.Fatal(err)
			}
		}
		step(visits(visit{Leave: true}))
		step(visits(visit{Cents: 9}))
		step(func() {
			if err := b.Delete(client, "ann"); err != nil {
				t.Fatal(err)
			}
		})
	}, b.Kind)
}

func TestWatchBeginsAfterAcknowledgedWritesAndSkips(t *testing.T) {
	b := declarePatrons(0)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		b.watch(t, c.On(0), "ann")
		var seen []int64
		b.visit(t, c.On(1), "ann", visit{Cents: 1})
		for p, err := range b.Watch(c.On(0), "ann") {
			if err != nil {
				t.Fatal(err)
			}
			seen = append(seen, p.Cents)
			if len(seen) == 3 {
				break
			}
			for range 10 {
				b.visit(t, c.On(1), "ann", visit{Cents: 1})
			}
			c.Pass(time.Second)
		}
		if !slices.Equal(seen, []int64{1, 11, 21}) {
			t.Errorf("a slow reader saw %v", seen)
		}
	}, b.Kind)
}

func TestWatchersOfANodeShareOneSubscription(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(0)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		sent := func(client string, watchers int) uint64 {
			ctx := c.Dial(client)
			for range watchers {
				b.watch(t, ctx, "ann")
			}
			c.Pass(time.Second)
			link := c.Sim.Node(client).Transport().(*dist.Transport)
			before := link.Stats().Sent
			for range 20 {
				b.visit(t, c.On(0), "ann", visit{Cents: 1})
				c.Pass(100 * time.Millisecond)
			}
			return link.Stats().Sent - before
		}
		if one, many := sent("one@sim", 1), sent("many@sim", 500); many > one*3/2 {
			t.Errorf("a node sends %d messages for 500 watchers, and %d for one", many, one)
		}
	}, b.Kind)
}

func TestWatchOnIsolatedNodeFails(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(0)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx, cancel := context.WithCancel(c.On(1))
		cut, canceled, invalid := b.watch(t, c.On(0), "ann"), b.watch(t, ctx, "ann"), b.watch(t, ctx, "")
		c.Pass(time.Second)
		c.Sim.Isolate(string(name(0)))
		cancel()
		c.Pass(30 * time.Second)
		for _, w := range []*watcher{cut, canceled, invalid} {
			if _, err := w.result(); err == nil || errors.Is(err, context.Canceled) != (w == canceled) {
				t.Errorf("the watch ended with %v", err)
			}
		}
		c.Sim.HealAll()
	}, b.Kind)
}

func TestStreamSendsStatesWithIDs(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(0)
	routes := func(*service.Service) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			service.Stream(w, r, b.Watch(r.Context(), r.URL.Path[1:]))
		})
	}
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		stream := func(node int, path, lastID string, meanwhile func()) (w *httptest.ResponseRecorder) {
			ctx, cancel := context.WithCancel(context.Background())
			r := httptest.NewRequestWithContext(ctx, "GET", path, nil)
			r.Header.Set("Last-Event-ID", lastID)
			var work sync.WaitGroup
			work.Go(func() { w = c.Serve(node, r) })
			c.Pass(time.Second)
			meanwhile()
			cancel()
			work.Wait()
			return w
		}
		w := stream(0, "/ann", "", func() {
			b.visit(t, c.On(1), "ann", visit{Cents: 5, City: "a\nb"})
			c.Pass(20 * time.Second)
		})
		events := strings.Split(w.Body.String(), "\n\n")
		if len(events) != 5 || events[0] != "retry: 1000" || !strings.HasSuffix(events[1], "data: null") ||
			!strings.Contains(events[2], `data: {"Cents":5,"City":"a\nb"`) || events[3] != ":" {
			t.Fatalf("got %q", events)
		}
		var id string
		if _, err := fmt.Sscanf(events[2], "id: %s", &id); err != nil {
			t.Fatal(err)
		}
		if w := stream(2, "/ann", id, func() {}); w.Body.String() != "retry: 1000\n\n" {
			t.Errorf("a reader that has the state gets %q", w.Body)
		}
		if w := stream(2, "/", "", func() {}); w.Code != http.StatusBadRequest {
			t.Errorf("an invalid key: %d %q", w.Code, w.Body)
		}
		w = stream(0, "/ann", id, func() {
			c.Sim.Isolate(string(name(0)))
			c.Pass(30 * time.Second)
			c.Sim.HealAll()
		})
		if !strings.Contains(w.Body.String(), "event: problem\ndata: {\"error\":") {
			t.Errorf("an isolated node sends %q", w.Body)
		}
	}, b.Kind, service.HTTP(routes))
}
