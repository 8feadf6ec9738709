// SPDX-License-Identifier: Apache-2.0

package service

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/pressure"
)

// shortOfCPU returns a service that admits few requests at a time, and a handler that passes those to h.
func shortOfCPU(t *testing.T, h http.HandlerFunc) (*Service, http.Handler) {
	gauge := pressure.New(t.Context().Done(), func() {})
	s := &Service{}
	s.admission.Start(gauge, 0)
	gauge.Inject(time.Second)
	<-time.After(2 * time.Second)
	return s, withLimits(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if x := w.(*exchange); s.admit(x, r) {
			defer x.leave()
			h(w, r)
		}
	}), httpserve.Limits{})
}

func TestStreamCountsUntilItsFirstResponse(t *testing.T) {
	for name, begin := range map[string]func(*http.ResponseController){
		"events": func(c *http.ResponseController) { _ = c.Flush() },
		"socket": func(c *http.ResponseController) { _, _, _ = c.Hijack() }, // a recorder refuses, which does not matter
	} {
		synctest.Test(t, func(t *testing.T) {
			s, h := shortOfCPU(t, func(w http.ResponseWriter, r *http.Request) {
				begin(http.NewResponseController(w))
				<-r.Context().Done()
			})
			for range 300 {
				go h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), "GET", "/", nil))
				synctest.Wait()
			}
			if refused := s.admission.Refused.Load(); refused > 0 {
				t.Errorf("%s: %d were refused", name, refused)
			}
		})
	}
}

func TestRefusalIsEarlyAndHasRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, h := shortOfCPU(t, nil)
		for s.admission.Enter(t.Context(), time.Now()) != 0 { // up to the limit
		}
		began, w := time.Now(), httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("POST", "/", nil))

		var problem Problem
		if err := json.Unmarshal(w.Body.Bytes(), &problem); err != nil {
			t.Fatal(err)
		}
		want := Problem{Error: "the node is overloaded"}
		if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") != "1" || problem != want || time.Since(began) > 0 {
			t.Errorf("after %v: %d %v %+v", time.Since(began), w.Code, w.Header(), problem)
		}
	})
}
