// SPDX-License-Identifier: Apache-2.0

package basics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// uptimeAPI is the address of one node of program 9.
type uptimeAPI string

func (a uptimeAPI) do(ctx context.Context, method, path string) ([]byte, error) {
	return harness.Request(ctx, http.DefaultClient, method, "http://"+string(a)+path)
}

// expectChecks waits until count checks run, spread over the nodes.
func (ts *terminals) expectChecks(api uptimeAPI, count, nodes int) {
	ts.t.Helper()
	harness.Check(ts.t, ts.group.Await(ts.t.Context(), "the checks run", func(ctx context.Context) error {
		body, err := api.do(ctx, "GET", "/nodes")
		var counts map[string]int
		if err := errors.Join(err, json.Unmarshal(body, &counts)); err != nil {
			return err
		}
		sum := 0
		for _, n := range counts {
			sum += n
		}
		if counts[""] > 0 || sum != count || len(counts) != nodes {
			return fmt.Errorf("the nodes have %v", counts)
		}
		return nil
	}))
}

func TestUptime(t *testing.T) {
	ts := open(t, "9-uptime")
	var down atomic.Bool
	targets := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/7" && down.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer targets.Close()
	apis := map[string]uptimeAPI{}
	start := func(name string) *harness.Process {
		apis[name] = uptimeAPI(fmt.Sprint("127.0.0.1:", ts.group.Port()))
		return ts.start(name, "-http", string(apis[name]))
	}
	a, b, c := start("a"), start("b"), start("c")
	ts.expectChecks(apis["a"], 0, 0)
	for id := range 41 {
		_, err := apis["a"].do(t.Context(), "PUT", fmt.Sprintf("/checks/%d?ms=200&url=%s/%[1]d", id, targets.URL))
		harness.Check(t, err)
	}
	_, err := apis["a"].do(t.Context(), "DELETE", "/checks/40")
	harness.Check(t, err)
	ts.expectChecks(apis["b"], 40, 3)
	for status, request := range map[int][2]string{400: {"PUT", "/checks/1?ms=soon"}, 404: {"GET", "/checks/40"}} {
		_, err := apis["b"].do(t.Context(), request[0], request[1])
		if got, ok := errors.AsType[*harness.StatusError](err); !ok || got.Status != status {
			t.Errorf("%v: got %v, want status %d", request, err, status)
		}
	}
	_, err = apis["b"].do(t.Context(), "POST", "/reports")
	harness.Check(t, err)

	a.Kill()
	ts.expectChecks(apis["c"], 40, 2)
	stream, err := (&http.Client{Timeout: harness.Timeout}).Get("http://" + string(apis["c"]) + "/alerts")
	harness.Check(t, err)
	defer stream.Body.Close()
	down.Store(true)
	for alerts := json.NewDecoder(stream.Body); ; { // a busy machine may cause others
		var alert struct{ ID string }
		harness.Check(t, alerts.Decode(&alert))
		if alert.ID == "7" {
			break
		}
	}
	if body, err := apis["b"].do(t.Context(), "GET", "/checks/7"); err != nil || !strings.Contains(string(body), `"Up":false`) {
		t.Errorf("got %s, %v", body, err)
	}

	ts.stop(c, b)
	a, b, c = start("a"), start("b"), start("c")
	ts.expectChecks(apis["a"], 40, 3)
	ts.stop(c, b, a)
}
