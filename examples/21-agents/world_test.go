// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

const ann = "acme:ann"

// world is a cluster whose nodes share one mock. EveryCrash replaces both for each of its runs.
type world struct {
	*servicetest.Cluster
	*mock
	t *testing.T
}

func (w *world) parts() []any {
	tools := func(ctx context.Context, key string, call ToolCall) (string, error) { return w.runTool(ctx, key, call) }
	return append(slices.Clone(parts), servicetest.FewShards(),
		service.Provide(func(context.Context, *service.Service) (Model, error) { return w, nil }),
		service.Provide(func(context.Context, *service.Service) (Tools, error) { return tools, nil }))
}

func run(t *testing.T, m *mock, f func(*world)) {
	w := &world{mock: m, t: t}
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		w.Cluster = c
		f(w)
	}, w.parts()...)
}

// post retries as the page does.
func (w *world) post(path, body string, want int) {
	w.t.Helper()
	key := rand.Text()
	var response *httptest.ResponseRecorder
	w.until("an answer to "+path, func() bool {
		r := httptest.NewRequest("POST", path, strings.NewReader(body))
		r.Header.Set("Idempotency-Key", key)
		response = w.Serve(0, r)
		return response.Code != http.StatusServiceUnavailable
	})
	if response.Code != want {
		w.t.Errorf("POST %s %.50s: %d %s, want %d", path, body, response.Code, response.Body, want)
	}
}

func (w *world) get(path string, reply any) {
	w.t.Helper()
	response := w.Serve(0, httptest.NewRequest("GET", path, nil))
	if err := json.Unmarshal(response.Body.Bytes(), reply); err != nil || response.Code != http.StatusOK {
		w.t.Errorf("GET %s: %d %s; %v", path, response.Code, response.Body, err)
	}
}

func (w *world) say(conversation, text string) {
	w.t.Helper()
	w.post("/conversations/"+conversation+"/say", fmt.Sprintf(`{"text":%q}`, text), http.StatusOK)
}

func (w *world) stop() {
	w.t.Helper()
	w.post("/conversations/"+ann+"/stop", "{}", http.StatusOK)
}

func (w *world) decide(id string, approved bool, want int) {
	w.t.Helper()
	w.post("/conversations/"+ann+"/decide", fmt.Sprintf(`{"id":%q,"approved":%t}`, id, approved), want)
}

func (w *world) until(what string, done func() bool) {
	w.t.Helper()
	start := time.Now()
	for !done() {
		if time.Since(start) > 2*time.Minute || w.t.Failed() {
			w.t.Errorf("gave up waiting for %s", what)
			return
		}
		w.Pass(100 * time.Millisecond)
	}
}

// await returns the last event of a transcript, when that is of the given kind.
func (w *world) await(conversation string, kind Kind) (last Event) {
	w.t.Helper()
	w.until(string(kind), func() bool {
		if e, _ := excerpt(w.On(0), conversation, "", 1); len(e.Events) == 1 {
			last = e.Events[0]
		}
		return last.Kind == kind
	})
	return last
}

func (w *world) expectEnd(want string) {
	w.t.Helper()
	if got := w.await(ann, kindEnd).Text; got != want {
		w.t.Errorf("the task's outcome is %q, want %q", got, want)
	}
}

func (w *world) streams() (n int) {
	w.locked(func() {
		for _, b := range w.bills {
			if b.streaming {
				n++
			}
		}
	})
	return n
}

func (w *world) awaitMidStream() {
	w.t.Helper()
	w.until("a stream", func() bool { return w.streams() > 0 })
	w.Pass(time.Second)
}

// checkBooks compares the books of the tenant and of the mock.
func (w *world) checkBooks(wantRefunds int) error {
	billed, refunds := 0, 0
	w.locked(func() {
		refunds = len(w.refunds)
		for _, b := range w.bills {
			if b.tenant == "acme" {
				billed += b.tokens
			}
		}
	})
	tenant, found, err := tenants.Peek(w.On(0), "acme")
	if err != nil || !found {
		return fmt.Errorf("the tenant has no books: %v", err)
	}
	if tenant.Used != billed || tenant.Used > tenant.Budget || len(tenant.Holds) > 0 || refunds != wantRefunds {
		return fmt.Errorf("books %+v and %d refunds, want %d used, no holds and %d refunds",
			*tenant, refunds, billed, wantRefunds)
	}
	return nil
}

func (w *world) expectBooks(refunds int) {
	w.t.Helper()
	w.Pass(2 * auditAfter)
	if err := w.checkBooks(refunds); err != nil {
		w.t.Error(err)
	}
}

// follow reads the live events of a task as the page does, from any node that is up.
func (w *world) follow() (events []place.Logged[Event]) {
	client, cursor := w.HTTPClient(), ""
	for range 60 {
		response, err := client.Get("http://agents/conversations/" + ann + "/live?after=" + cursor)
		if err == nil {
			for lines := bufio.NewScanner(response.Body); lines.Scan(); {
				var e place.Logged[Event]
				data, _ := strings.CutPrefix(lines.Text(), "data: ")
				if json.Unmarshal([]byte(data), &e) != nil || e.Cursor == "" {
					continue
				}
				events, cursor = append(events, e), e.Cursor
				if e.Entry.Kind == kindEnd {
					response.Body.Close()
					return events
				}
			}
			response.Body.Close()
		}
		time.Sleep(time.Second) //lint:sleep in virtual time, before the client reconnects
	}
	return events
}
