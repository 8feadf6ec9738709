// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// refunded is the transcript of a refund that was approved.
var refunded = []string{
	"user: refund order 7",
	"assistant: Let me look that order up.",
	"tool: lookup(7): a teapot for $25, which arrived broken",
	"assistant: It arrived broken, so I would like to refund it.",
	"approval: refund(7)",
	"tool: refund(7): $25 refunded",
	"assistant: This is the result of refund(7): $25 refunded",
	"end: done",
}

func (w *world) checkTranscript(want []string) error {
	all, err := excerpt(w.On(0), ann, "", 100)
	var got []string
	for _, e := range all.Events {
		got = append(got, fmt.Sprintf("%s: %s", e.Kind, e.Text))
	}
	if !slices.Equal(got, want) {
		return errors.Join(err, fmt.Errorf("the transcript is %q, want %q", got, want))
	}
	return nil
}

func TestApproval(t *testing.T) {
	run(t, newMock(errThrottled, io.ErrUnexpectedEOF, nil), func(w *world) {
		w.say(ann, "refund order 7")
		first := w.await(ann, kindApproval)
		w.expectBooks(0)
		w.decide(first.ID, true, http.StatusOK)
		w.expectEnd("done")
		if err := w.checkTranscript(refunded); err != nil {
			t.Error(err)
		}

		w.say(ann, "refund order 8")
		second := w.await(ann, kindApproval)
		w.decide(first.ID, true, http.StatusConflict)
		w.decide(second.ID, false, http.StatusOK)
		w.expectEnd("done")

		w.say(ann, "refund order 9")
		third := w.await(ann, kindApproval)
		w.stop()
		w.decide(third.ID, true, http.StatusConflict)
		w.expectEnd("stopped")
		w.expectBooks(1)
	})
}

func TestUserReturnsAfterDays(t *testing.T) {
	needs.Time(t)
	run(t, newMock(), func(w *world) {
		w.say(ann, "refund order 7")
		asked := w.await(ann, kindApproval)
		go w.follow() // another window stays open until the task ends
		w.Pass(approveIn + 3*time.Hour)
		w.expectEnd("done")
		w.decide(asked.ID, true, http.StatusConflict)
		w.expectBooks(0)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		stream := w.Serve(0, httptest.NewRequestWithContext(ctx, "GET", "/conversations/"+ann+"/live?after="+asked.Live, nil))
		if !strings.Contains(stream.Body.String(), "event: gap\n") {
			t.Errorf("the stream has %q, want a gap", stream.Body)
		}
	})
}

func TestStopEndsTheModelCall(t *testing.T) {
	run(t, newMock(), func(w *world) {
		w.say(ann, "hello") // the reply takes seven seconds
		w.awaitMidStream()
		start := time.Now()
		w.stop()
		w.until("the end of the stream", func() bool { return w.streams() == 0 })
		if took := time.Since(start); took > time.Second {
			t.Errorf("the model call continued for %v", took)
		}
		w.expectEnd("stopped")
		w.expectBooks(0)
		if len(w.arrivals) != 1 {
			t.Errorf("%d requests, want 1", len(w.arrivals))
		}

		w.say(ann, "hello")
		w.stop() // perhaps before the run has started
		w.expectEnd("stopped")
		w.expectBooks(0)
	})
}

func TestStopKeepsThePartialReply(t *testing.T) {
	run(t, newMock(io.ErrUnexpectedEOF, nil), func(w *world) {
		w.say(ann, "hello")
		w.until("the second request", func() (arrived bool) {
			w.locked(func() { arrived = len(w.arrivals) == 2 })
			return arrived
		})
		w.awaitMidStream()
		w.stop()
		w.expectEnd("stopped")
		var request, seen string
		for _, e := range w.follow() {
			if e.Entry.Kind != kindDraft {
				continue
			}
			if e.Entry.ID != request {
				request, seen = e.Entry.ID, ""
			}
			seen += e.Entry.Text
		}
		if err := w.checkTranscript([]string{"user: hello", "partial: " + seen, "end: stopped"}); err != nil {
			t.Error(err)
		}
	})
}

func TestAbandonedTask(t *testing.T) {
	run(t, newMock(), func(w *world) {
		abandon := func() (workflow.Ref, Event) {
			w.say(ann, "refund order 7")
			asked := w.await(ann, kindApproval)
			id, _, _ := strings.Cut(asked.ID, "/")
			if err := tasks.Of(id).Abandon(w.On(0)); err != nil {
				t.Error(err)
			}
			return tasks.Of(id), asked
		}
		endedAlready := func(outcome string) {
			t.Helper()
			last, err := excerpt(w.On(0), ann, "", 1)
			if err != nil || last.Events[0].Text != outcome {
				t.Errorf("the transcript ends with %v, want %q; %v", last.Events, outcome, err)
			}
		}

		abandon()
		w.expectEnd("abandoned") // by the reminder

		abandon()
		w.stop()
		endedAlready("abandoned")

		_, asked := abandon()
		w.decide(asked.ID, true, http.StatusOK)
		endedAlready("abandoned")

		abandon()
		task, _ := abandon() // its message is accepted
		if err := task.Delete(w.On(0)); err != nil {
			t.Error(err)
		}
		w.stop()
		endedAlready("stopped")

		// The reminder leaves a task alone that still waits.
		w.say(ann, "refund order 8")
		asked = w.await(ann, kindApproval)
		w.Pass(2 * firstCheck)
		w.decide(asked.ID, false, http.StatusOK)
		w.expectEnd("done")
		w.expectBooks(0)
	})
}

func TestLongTranscript(t *testing.T) {
	run(t, newMock(), func(w *world) {
		w.post("/tenants/acme/budget", `{"tokens":1}`, http.StatusOK) // each task fails at once
		var want, got []string
		for i := range 105 {
			w.say(ann, fmt.Sprint(i))
			want = append(want, fmt.Sprint(i), w.await(ann, kindEnd).Text)
		}
		for before := ""; ; {
			var page Excerpt
			w.get("/conversations/"+ann+"/transcript?before="+before, &page)
			for _, e := range slices.Backward(page.Events) {
				got = slices.Insert(got, 0, e.Text)
			}
			before = page.Earlier
			if before == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the pages have %q, want %q", got, want)
		}
	})
}

func TestBudgetIsNotExceeded(t *testing.T) {
	needs.Time(t)
	run(t, newMock(nil, io.ErrUnexpectedEOF, errThrottled), func(w *world) {
		w.post("/tenants/acme/budget", `{"tokens":450}`, http.StatusOK) // two holds at a time
		for i := range 8 {
			w.say(fmt.Sprint("acme:", i), "hello")
		}
		outcomes := map[string]int{}
		for i := range 8 {
			outcomes[w.await(fmt.Sprint("acme:", i), kindEnd).Text]++
		}
		if len(outcomes) != 2 || outcomes["done"] == 0 || outcomes["over budget"] == 0 {
			t.Errorf("the outcomes are %v, want some done and the others over budget", outcomes)
		}
		w.expectBooks(0)
	})
}

func TestBadRequests(t *testing.T) {
	run(t, newMock(), func(w *world) {
		say := "/conversations/" + ann + "/say"
		w.post(say, `{"text":""}`, http.StatusBadRequest)
		w.post(say, `{"text":"`+strings.Repeat("x", maxMessage+1)+`"}`, http.StatusBadRequest)
		w.post("/conversations/ann/say", `{"text":"hello"}`, http.StatusBadRequest)
		w.post("/conversations/acme:"+strings.Repeat("x", 128)+"/say", `{"text":"hello"}`, http.StatusBadRequest)
		w.post("/tenants/acme/budget", `{"tokens":-1}`, http.StatusBadRequest)
		w.decide("", true, http.StatusConflict)
		w.say(ann, "hello")
		w.post(say, `{"text":"hello"}`, http.StatusConflict)
	})
}

func TestNodesShareTheRate(t *testing.T) {
	needs.Time(t)
	run(t, newMock(errThrottled), func(w *world) { // each task asks once a second
		for i := range 25 {
			w.say(fmt.Sprintf("tenant%d:1", i), "hello")
		}
		w.Pass(20 * time.Second)
		w.locked(func() {
			if len(w.arrivals) < 150 {
				t.Errorf("%d requests in 20 seconds, want about 200", len(w.arrivals))
			}
			for i := 100; i < len(w.arrivals); i++ {
				// A request reaches the model a little after its attempt has started.
				if d := w.arrivals[i].Sub(w.arrivals[i-100]); d < 9*time.Second {
					t.Errorf("101 requests in %v", d)
					break
				}
			}
		})
	})
}

// Each node is killed or restarted while the model streams, so one of them has the request, and one the follower.
func TestFailoverInMidStream(t *testing.T) {
	needs.Time(t)
	for _, fault := range []string{"kill", "deploy"} {
		t.Run(fault, func(t *testing.T) {
			slow := newMock()
			slow.wordTime *= 2 // the reply must outlast two restarts and the grace period of the third
			run(t, slow, func(w *world) {
				followed := make(chan []place.Logged[Event], 1)
				go func() { followed <- w.follow() }()
				w.say(ann, strings.Repeat("word ", maxTokens))
				for node := range 3 {
					w.awaitMidStream()
					if fault == "kill" {
						w.Kill(node)
					}
					if err := w.Restart(node); err != nil {
						t.Error(err)
					}
				}
				w.expectEnd("done")
				w.expectBooks(0)
				if len(w.arrivals) < 2 {
					t.Error("no request was interrupted")
				}
				stored, _, err := live.Page(w.On(0), ann, "", 1000, place.Oldest)
				got := <-followed
				if !slices.EqualFunc(got, stored, func(a, b place.Logged[Event]) bool { return a.Entry == b.Entry }) {
					t.Errorf("the follower's %d events differ from the log's %d; %v", len(got), len(stored), err)
				}
			})
		})
	}
}

// everyStep returns a scenario with a 429, a broken stream, an approval and a stop, and its check.
func everyStep(t *testing.T) (w *world, scenario func(*servicetest.Cluster), check func(*servicetest.Cluster) error) {
	needs.Time(t)
	if os.Getenv("BANYAN_CRASH_RUNS") == "" && !needs.All() {
		t.Setenv("BANYAN_CRASH_RUNS", "4") // each step takes a second
	}
	w = &world{t: t}
	scenario = func(c *servicetest.Cluster) {
		w.Cluster, w.mock = c, newMock(errThrottled, io.ErrUnexpectedEOF, nil, nil, nil, nil)
		w.say(ann, "refund order 7")
		w.decide(w.await(ann, kindApproval).ID, true, http.StatusOK)
		w.expectEnd("done")
		w.say("acme:bob", strings.Repeat("word ", maxTokens))
		w.awaitMidStream()
		w.post("/conversations/acme:bob/stop", "{}", http.StatusOK)
		w.await("acme:bob", kindEnd)
	}
	check = func(*servicetest.Cluster) error { return errors.Join(w.checkTranscript(refunded), w.checkBooks(1)) }
	return w, scenario, check
}

func TestEveryCrash(t *testing.T) {
	w, scenario, check := everyStep(t)
	servicetest.EveryCrash(t, scenario, check, w.parts()...)
}

func TestEveryDeploy(t *testing.T) {
	w, scenario, check := everyStep(t)
	servicetest.EveryDeploy(t, scenario, check, w.parts(), w.parts())
}
