// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
)

// shortOfCPU returns a service that admits one request at a time, and a handler that passes those to h.
func shortOfCPU(t *testing.T, h http.HandlerFunc) (*Service, http.Handler) {
	gauge := pressure.New(t.Context().Done(), func() {})
	gauge.Inject(time.Second)
	<-time.After(2 * time.Second)
	s := &Service{admission: admission{gauge: gauge, limit: 1}}
	return s, withLimits(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if x := w.(*exchange); s.admit(x, r) {
			defer x.leave()
			h(w, r)
		}
	}), httpLimits{})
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
			if refused := s.admission.refused.Load(); refused > 0 {
				t.Errorf("%s: %d were refused", name, refused)
			}
		})
	}
}

func TestRefusalIsEarlyAndHasRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, h := shortOfCPU(t, nil)
		s.admission.enter(t.Context(), time.Now())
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

func TestRefusalsHaveARate(t *testing.T) {
	now := time.Now()
	p := refusalPace{interval: time.Millisecond, measuredAt: now}
	free := 0
	for p.refused(now) == 0 {
		free++
	}
	if want := int(refusalBurst / time.Millisecond); free != want || p.acceptDelay(now) != time.Millisecond {
		t.Errorf("%d refusals held no connection, want %d; the listener pauses for %v", free, want, p.acceptDelay(now))
	}
	for range 100_000 {
		p.refused(now)
	}
	if hold := p.refused(now); hold != maxHold || p.acceptDelay(now.Add(maxHold)) != 0 {
		t.Errorf("a flood holds a connection for %v, and the listener for longer", hold)
	}
}

func TestHeldConnectionsResumeAFewAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 10 * pressure.Least
		s, h := shortOfCPU(t, nil)
		s.refusals = refusalPace{measuredAt: time.Now(), paidAt: time.Now().Add(maxHold)}
		s.admission.enter(t.Context(), time.Now())
		var resumed atomic.Int32
		for range clients {
			go func() {
				h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil))
				resumed.Add(1)
			}()
		}
		<-time.After(maxHold + time.Millisecond)
		if n := resumed.Load(); n != pressure.Least {
			t.Errorf("%d connections have resumed in one round", n)
		}
		<-time.After(time.Minute)
		if n := resumed.Load(); n != clients {
			t.Errorf("only %d connections have resumed", n)
		}
	})
}

func TestHangUpIsNoticedWithUnreadBody(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports it")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if _, err := client.Write([]byte("a body")); err != nil || hungUp(server) {
		t.Errorf("a client that waits has hung up: %v", err)
	}
	client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !hungUp(server) && ctx.Err() == nil {
		sleep(ctx.Done(), time.Millisecond)
	}
	if ctx.Err() != nil {
		t.Error("the hang-up was not noticed")
	}
}
