// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
)

// busyNode simulates one CPU that runs requests and probes in order of arrival.
type busyNode struct {
	Control
	cpu  chan struct{}
	cost atomic.Int64 // of a request, as a time.Duration

	results  sync.Mutex
	served   []time.Duration // response times
	refusals []time.Duration
	delays   []time.Duration // of probes
}

func newBusyNode(t *testing.T, cost, queueTimeout time.Duration) *busyNode {
	n := &busyNode{cpu: make(chan struct{}, 1)}
	n.cost.Store(int64(cost))
	gauge := pressure.New(t.Context().Done(), func() {
		began := time.Now()
		n.cpu <- struct{}{}
		<-n.cpu
		n.record(&n.delays, began)
	})
	n.Start(gauge, queueTimeout)
	return n
}

func (n *busyNode) record(list *[]time.Duration, began time.Time) {
	n.results.Lock()
	defer n.results.Unlock()
	*list = append(*list, time.Since(began))
}

func (n *busyNode) reset() {
	n.results.Lock()
	defer n.results.Unlock()
	n.served, n.refusals, n.delays = nil, nil, nil
}

func (n *busyNode) run(d time.Duration) {
	n.cpu <- struct{}{}
	<-time.After(d)
	<-n.cpu
}

func (n *busyNode) request() {
	began := time.Now()
	t := n.Enter(context.Background(), time.Now())
	if t == 0 {
		n.record(&n.refusals, began)
		return
	}
	n.run(time.Duration(n.cost.Load()))
	n.Leave(t)
	n.record(&n.served, began)
}

// offer starts requests at random times, regardless of their responses.
func (n *busyNode) offer(work *sync.WaitGroup, random *rand.Rand, perSecond float64, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		work.Go(n.request)
		<-time.After(time.Duration(random.ExpFloat64() / perSecond * float64(time.Second)))
	}
}

func (n *busyNode) checkDelays(t *testing.T) {
	t.Helper()
	n.results.Lock()
	defer n.results.Unlock()
	if worst := slices.Max(n.delays); worst > 2*pressure.MaxDelay {
		t.Errorf("a heartbeat would have waited %v", worst)
	}
}

func TestAdmissionQueuesClosedLoopClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newBusyNode(t, 3*time.Millisecond, DefaultQueueTimeout)
		var work sync.WaitGroup
		end := time.Now().Add(25 * time.Second)
		for range 256 {
			work.Go(func() {
				for time.Now().Before(end) && n.Refused.Load() == 0 {
					n.request()
				}
			})
		}
		<-time.After(5 * time.Second)
		n.run(3 * time.Second) // a stall
		<-time.After(5 * time.Second)
		n.reset()
		work.Wait()
		if refused := n.Refused.Load(); refused != 0 {
			t.Fatalf("%d requests were refused", refused)
		}
		n.checkDelays(t)
	})
}

func TestAdmissionShedsOpenLoopOverload(t *testing.T) {
	for _, timeout := range []time.Duration{0, 500 * time.Millisecond, DefaultQueueTimeout} {
		for _, perSecond := range []float64{300, 2000} { // the node serves 200
			synctest.Test(t, func(t *testing.T) {
				n, random := newBusyNode(t, 5*time.Millisecond, timeout), rand.New(rand.NewPCG(1, 2))
				var work sync.WaitGroup
				n.offer(&work, random, perSecond, 15*time.Second)
				n.reset()
				n.offer(&work, random, perSecond, 5*time.Second)
				work.Wait()
				n.checkDelays(t)
				if len(n.served) < 950 || slices.Max(n.served) > timeout+2*pressure.MaxDelay {
					t.Errorf("timeout %v, %v/s: %d were served, in up to %v", timeout, perSecond, len(n.served), slices.Max(n.served))
				}
				if len(n.refusals) == 0 || slices.Max(n.refusals) != 0 {
					t.Errorf("timeout %v, %v/s: want only immediate refusals, got %v", timeout, perSecond, slices.Compact(n.refusals))
				}

				n.cost.Store(int64(time.Microsecond))
				n.offer(&work, random, 100, 7*time.Second)
				work.Wait()
				n.mu.Lock()
				defer n.mu.Unlock()
				if n.limit < pressure.Burst || n.active != 0 {
					t.Errorf("after the overload, the limit is %v and %d are active", n.limit, n.active)
				}
			})
		}
	}
}

func TestAdmissionQueueIsOrderedAndBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gauge := pressure.New(t.Context().Done(), func() {})
		gauge.Inject(time.Second)
		<-time.After(2 * time.Second)
		a := &Control{gauge: gauge, timeout: time.Second, limit: 1} // which no round changes
		first := a.Enter(t.Context(), time.Now())
		results := make([]chan bool, maxQueued)
		gone, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i := range results {
			ctx := t.Context()
			if i == 0 {
				ctx = gone
			}
			results[i] = make(chan bool, 1)
			go func() { results[i] <- a.Enter(ctx, time.Now()) != 0 }()
			synctest.Wait()
		}
		if began := time.Now(); a.Enter(t.Context(), time.Now()) != 0 || time.Since(began) != 0 {
			t.Error("a full queue did not refuse at once")
		}
		cancel()
		if <-results[0] {
			t.Error("a canceled request was admitted")
		}
		a.Leave(first)
		for i, result := range results[1:] { // all but the first time out
			if admitted := <-result; admitted != (i == 0) {
				t.Fatalf("request %d: admitted = %v", i+1, admitted)
			}
		}
		if a.active != 1 || a.queue.Len() != 0 || a.Refused.Load() != maxQueued-1 {
			t.Errorf("%d active, %d queued, %d refused", a.active, a.queue.Len(), a.Refused.Load())
		}
	})
}

// The first requests of a burst must not all start before anything has been measured.
func TestAdmissionLimitsSuddenBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newBusyNode(t, time.Millisecond, DefaultQueueTimeout)
		var work sync.WaitGroup
		for range 2000 {
			work.Go(n.request)
		}
		work.Wait()
		n.checkDelays(t)
		if len(n.served) != 2000 {
			t.Errorf("%d of 2000 were served", len(n.served))
		}
	})
}

// Handlers that wait for another system need no CPU, and so are not limited.
func TestAdmissionLetsWaitingHandlersIn(t *testing.T) {
	for _, timeout := range []time.Duration{0, DefaultQueueTimeout} {
		synctest.Test(t, func(t *testing.T) {
			n := newBusyNode(t, 0, timeout)
			began := time.Now()
			var work sync.WaitGroup
			for range 10_000 {
				work.Go(func() { n.Enter(t.Context(), time.Now()) })
			}
			work.Wait()
			if refused, took := n.Refused.Load(), time.Since(began); refused > 0 || took > 100*time.Millisecond {
				t.Errorf("timeout %v: %d were refused, and the last began after %v", timeout, refused, took)
			}
		})
	}
}

// Long polls stay in progress when the limit is cut to far fewer.
func TestAdmissionIsNotBlockedByLongPolls(t *testing.T) {
	for _, afterwards := range []time.Duration{0, 15 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			n, random := newBusyNode(t, time.Millisecond, DefaultQueueTimeout), rand.New(rand.NewPCG(1, 2))
			var work sync.WaitGroup
			for range 300 {
				work.Go(func() { n.Enter(t.Context(), time.Now()) })
			}
			work.Wait()
			n.gauge.Inject(900 * time.Millisecond)
			<-time.After(500 * time.Millisecond)
			n.gauge.Inject(afterwards)
			n.offer(&work, random, 200, 20*time.Second)
			work.Wait()
			if len(n.refusals) > 0 {
				t.Errorf("with a delay of %v, %d quick requests were refused", afterwards, len(n.refusals))
			}
		})
	}
}

func TestLimitStaysDownAfterNearMiss(t *testing.T) {
	const before = 4 * minCeiling
	a := &Control{limit: before}
	saturate := func(r pressure.Round, rounds int) {
		for range rounds {
			a.peak, a.finished = int(a.limit), int(a.limit)
			a.adjust(r)
		}
	}
	saturate(pressure.Round{Delay: nearMiss + 1, High: true}, 1)
	saturate(pressure.Round{High: true}, 200)
	if a.limit != before/2 {
		t.Errorf("under pressure the limit is %v, want %v", a.limit, before/2)
	}
	saturate(pressure.Round{}, 2)
	if a.limit <= before {
		t.Errorf("with CPU to spare the limit is only %v", a.limit)
	}
}

func TestLimitRecoversFromCollection(t *testing.T) {
	const roundTime = 100 * time.Millisecond
	for name, test := range map[string]struct {
		perRound int             // requests that finish
		delays   []time.Duration // of the rounds, in turn
		want     int
	}{
		"a quick node":       {perRound: 8, delays: []time.Duration{0}, want: maxRegained + 1}, // then slowly
		"a slow node":        {perRound: 2, delays: []time.Duration{0}, want: 10},
		"requests are heavy": {perRound: 8, delays: []time.Duration{pressure.MaxDelay}, want: pressure.Least},
		"a peer is slow":     {perRound: 20, delays: []time.Duration{pressure.MaxDelay + 1, 0, 0}, want: pressure.Least},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := &Control{limit: pressure.Burst}
			saturate := func(rounds int, delays ...time.Duration) {
				for i := range rounds {
					<-time.After(roundTime)
					a.peak, a.finished = int(a.limit), test.perRound
					a.adjust(pressure.Round{Delay: delays[i%len(delays)], High: true})
				}
			}
			saturate(10, nearMiss+1)
			saturate(15, test.delays...)
			if int(a.limit) != test.want {
				t.Errorf("%s: the limit is %v, want %v", name, a.limit, test.want)
			}
		})
	}
}
