// SPDX-License-Identifier: Apache-2.0

package entitymodel

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Uint64("seeds", 3, "the number of seeds")
	steps     = flag.Int("steps", 5, "the number of faults for each seed")
)

const (
	nodes, clients  = 5, 6
	keys, slots     = 10, 6
	seats           = 4
	watchedKeys     = 3
	settleAttempts  = 8
	settleIncrement = 12 * time.Second
)

func TestModel(t *testing.T) {
	needs.Time(t)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Setenv("BANYAN_SEED", fmt.Sprint(seed))
			history.Lock()
			history.byJob, history.consumed, history.batches = map[string]Turn{}, map[string][]logged{}, 0
			history.Unlock()
			r := &run{t: t, seed: seed, clocks: &wallclock.Offsets{}, watched: map[string]Result{}, followed: map[string][]logged{}}
			servicetest.RunService(t, nodes, r.run, newer.kind, wallets, hub, consumer, r.clocks)
		})
	}
}

// run is one seed.
type run struct {
	t      *testing.T
	seed   uint64
	c      *servicetest.Cluster
	clocks *wallclock.Offsets
	stop   atomic.Bool
	// busyUntil, in Unix nanoseconds, ends the time around a fault in which clients send at their full rate.
	busyUntil atomic.Int64

	mu        sync.Mutex
	requests  []request
	deletions []request
	reads     []read
	watched   map[string]Result
	followed  map[string][]logged // it has all watched keys
}

// request is what a client has asked for, and learned.
type request struct {
	key        string
	op         Op
	posted     bool
	result     Result
	err        error
	began, end time.Time
}

type read struct {
	key    string
	result Result
}

func (r *run) violation(text string) { r.t.Errorf("VIOLATION with -seed %d: %s", r.seed, text) }

func keyName(i int) string { return fmt.Sprint("k", i) }

func (r *run) run(c *servicetest.Cluster) {
	r.c = c
	n := newNemesis(r)
	if r.seed%2 == 0 { // half of the seeds begin in the middle of a rollout
		n.inject("update", 1, 0)
		n.inject("update", 3, 0)
	}
	for i := range watchedKeys {
		r.followed[keyName(i)] = nil
	}
	var callers, watchers sync.WaitGroup
	for i := range clients {
		callers.Go(func() { r.client(i) })
	}
	watching, endWatching := context.WithCancel(context.Background())
	for i := range watchedKeys {
		watchers.Go(func() { r.watch(watching, i) })
		watchers.Go(func() { r.follow(watching, i) })
	}
	for range *steps {
		n.step()
	}
	r.stop.Store(true)
	callers.Wait()
	n.restore()

	var problems []string
	for range settleAttempts {
		c.Pass(settleIncrement)
		if problems = r.check(); len(problems) == 0 {
			break
		}
	}
	endWatching()
	watchers.Wait()
	for _, p := range problems[:min(len(problems), 8)] {
		r.violation(p)
	}
	history.Lock()
	defer history.Unlock()
	taken := 0
	for _, q := range r.requests {
		if errors.Is(q.err, place.ErrTaken) {
			taken++
		}
	}
	r.t.Logf("%d requests, %d with ErrTaken, %d deletions, %d turns; faults: %v", len(r.requests), taken, len(r.deletions),
		len(history.byJob), n.events)
}

func (r *run) client(number int) {
	random := rand.New(rand.NewPCG(r.seed, uint64(number)))
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	for i := 0; !r.stop.Load(); i++ {
		r.c.Pass(time.Duration(random.IntN(300)) * time.Millisecond)
		if time.Now().UnixNano() > r.busyUntil.Load() && !oneIn(12) {
			continue
		}
		key, burst := keyName(random.IntN(keys)), 1
		if oneIn(5) {
			burst = 4 // pipelined turns
		}
		var calls sync.WaitGroup
		for j := range burst {
			op := Op{ID: fmt.Sprintf("%d.%d.%d", number, i, j), Slot: random.IntN(slots), Value: random.IntN(24) - 1,
				Fail: oneIn(8), Erase: oneIn(20), Remind: oneIn(5), Pay: oneIn(4), Delay: oneIn(6)}
			if oneIn(2) {
				if op.To, op.Hops = keyName(random.IntN(keys)), random.IntN(3); oneIn(8) {
					op.To = hubKey
				}
			}
			if oneIn(2) {
				if op.Seat = 1 + random.IntN(seats); oneIn(3) {
					op.Seat = -1
				}
			}
			node, how := random.IntN(nodes), random.IntN(20)
			calls.Go(func() { r.send(request{key: key, op: op, began: time.Now()}, node, how) })
		}
		calls.Wait()
	}
}

func (r *run) send(q request, node, how int) {
	ctx, cancel := context.WithTimeout(r.c.On(node), 5*time.Second)
	defer cancel()
	list := &r.requests
	switch {
	case how < 1:
		list, q.err = &r.deletions, buildOf(ctx).kind.Delete(ctx, q.key)
	case how < 3:
		q.op.Fail, q.op.Seat, q.posted = false, min(q.op.Seat, 0), true // a post must not be refused
		q.err = buildOf(ctx).post(ctx, q.key, q.op)
	case how < 5:
		q.key, q.op = hubKey, Op{ID: q.op.ID, To: q.key, Hops: q.op.Hops, Pay: q.op.Pay}
		q.result, q.err = banyan.Call(ctx, hub, HubCall{q.op})
	case how < 13:
		q.result, q.err = buildOf(ctx).call(ctx, q.key, q.op)
	default:
		q.result, q.err = r.callWithKey(q, node)
	}
	q.end = time.Now()
	r.mu.Lock()
	*list = append(*list, q)
	r.mu.Unlock()
	if q.err == nil && how >= 5 && how%2 == 0 {
		r.readAfter(q, (node+1)%nodes)
	}
}

func isRefusal(err error) bool { return errors.Is(err, errRefused) || errors.Is(err, place.ErrTaken) }

// callWithKey repeats a call through one node, and so one build, after another.
func (r *run) callWithKey(q request, node int) (result Result, err error) {
	attempt := func(node int) (Result, error) {
		ctx := r.c.On(node % nodes)
		result, err := buildOf(ctx).call(ctx, q.key, q.op, place.Once(q.op.ID), banyan.Timeout(2*time.Second))
		if errors.Is(err, place.ErrKeyReused) {
			r.violation(fmt.Sprintf("a repeat of %s was refused: %v", q.op.ID, err))
		}
		return result, err
	}
	for try := range 30 {
		if result, err = attempt(node + try); isRefusal(err) {
			return result, err
		} else if err == nil {
			if again, err := attempt(node + 2); err == nil && again != result {
				r.violation(fmt.Sprintf("%s was answered with %v, and then with %v", q.op.ID, result, again))
			}
			return result, nil
		}
		r.c.Pass(200 * time.Millisecond)
	}
	return result, errors.New("unknown outcome: " + err.Error()) // an earlier attempt may have taken effect
}

func (r *run) readAfter(q request, node int) {
	ctx, cancel := context.WithTimeout(r.c.On(node), 2*time.Second)
	defer cancel()
	l, _ := buildOf(ctx).peek(ctx, q.key)
	if l == nil {
		return
	}
	if _, sum := l.items(); sum != l.Sum || l.Incarnation == q.result.Incarnation && (l.Turns < q.result.Turns || q.op.Erase) {
		r.violation(fmt.Sprintf("Peek of %s after %v gave %v, with items that add up to %d", q.key, q.result, l.result(), sum))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads = append(r.reads, read{q.key, l.result()})
}

func (r *run) watch(watching context.Context, number int) {
	key := keyName(number)
	for node := number; watching.Err() == nil; node++ {
		ctx, cancel := context.WithCancel(r.c.On(node % nodes))
		detach := context.AfterFunc(watching, cancel)
		var last Result
		for l := range buildOf(ctx).watch(ctx, key) {
			now := l.result()
			if now.Incarnation == last.Incarnation && now.Turns < last.Turns {
				r.violation(fmt.Sprintf("the watcher of %s went back from %v to %v", key, last, now))
			}
			r.mu.Lock()
			if last, r.watched[key] = now, now; now.Turns > 0 {
				r.reads = append(r.reads, read{key, now})
			}
			r.mu.Unlock()
		}
		detach()
		cancel()
		r.c.Pass(300 * time.Millisecond)
	}
}
