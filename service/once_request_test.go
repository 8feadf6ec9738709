// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type turnstile struct{ Passed int }

type passAt struct {
	User string
	At   time.Time
}

func (passAt) Call(s *turnstile, _ *banyan.Self) (int, error) { s.Passed++; return s.Passed, nil }

func init() { banyan.RegisterCall[passAt]("%pass_at") }

var turnstiles = place.Entities("turnstile", func(context.Context, *banyan.Self) (*turnstile, error) { return &turnstile{}, nil },
	place.Transactional(), place.Shards(1))

func turnstileRoutes(*service.Service) http.Handler {
	return service.Handle(func(r *http.Request) (int, error) {
		to, user := turnstiles.Of("gate"), r.Header.Get("X-Api-Key")
		switch r.URL.Path {
		case "/decode":
			if err := json.NewDecoder(r.Body).Decode(new(struct{})); err != nil {
				return 0, err
			}
		case "/late":
			key := service.Once(r)
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return 0, err
			}
			_, err = banyan.Call(r.Context(), to, passAt{user, time.Now()}, key)
			return len(body), err
		case "/twice":
			if n, err := banyan.Call(r.Context(), to, passAt{User: "first"}, service.Once(r)); err != nil {
				return n, err
			}
		case "/scoped":
			return banyan.Call(r.Context(), to, passAt{}, service.OnceFor(r, user))
		}
		return banyan.Call(r.Context(), to, passAt{user, time.Now()}, service.Once(r))
	})
}

func TestOnceIdentifiesTheRequest(t *testing.T) {
	const reused = "422"
	long := strings.Repeat("x", 100<<10)
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		for i, step := range []struct{ key, url, user, body, want string }{
			{"a", "/", "ann", "", "1"},
			{"a", "/", "ann", "", "1"},
			{"a", "/", "bob", "", reused},
			{"a", "/?n=2", "ann", "", reused},
			{"a", "/other", "ann", "", reused},
			{"a", "/", "ann", "unread", reused},
			{"b", "/decode", "ann", "{}\n", "2"}, // chunked
			{"b", "/decode", "ann", "{}\n", "2"},
			{"b", "/decode", "ann", "{}\n{}", reused},
			{"c", "/late", "ann", "hello", "5"},
			{"c", "/late", "ann", "hello", "5"},
			{"c", "/late", "ann", "hallo", reused},
			{"d", "/", "ann", long + "1", "4"},
			{"d", "/", "ann", long + "2", reused},
			{"e", "/twice", "ann", "", reused},
			{"e", "/twice", "ann", "", reused},
			{"a", "/scoped", "ann", "", "6"},
			{"a", "/scoped", "bob", "", "7"},
			{"a", "/scoped", "ann", "", "6"},
		} {
			var body io.Reader = strings.NewReader(step.body)
			if step.url == "/decode" {
				body = iotest.OneByteReader(body)
			}
			r := httptest.NewRequest("POST", step.url, body)
			r.Header.Set("Idempotency-Key", step.key)
			r.Header.Set("X-Api-Key", step.user)
			r.Header.Set("X-Request-Id", time.Now().String())
			w := c.Serve(0, r)
			got := strings.TrimSpace(w.Body.String())
			if w.Code == http.StatusUnprocessableEntity {
				got = reused
			}
			c.Pass(time.Millisecond)
			if got != step.want {
				t.Errorf("step %d, %s: got %s, want %s", i, step.url, got, step.want)
			}
		}
	}, turnstiles, service.HTTP(turnstileRoutes))
}
