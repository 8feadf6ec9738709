// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/bench/internal/figures"
	"github.com/banyan-go/banyan/place"
)

// shelf is a store in memory that all nodes share: what a database costs is measured elsewhere.
type shelf struct {
	mu   sync.Mutex
	rows map[string]shelved
}

type shelved struct {
	token uint64
	state *place.State
}

// Load is of place.Store.
func (s *shelf) Load(_ context.Context, name string, token uint64) (*place.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.rows[name]
	if old.token > token {
		return nil, place.ErrStale
	}
	s.rows[name] = shelved{token, old.state}
	return old.state, nil
}

// Save is of place.Store.
func (s *shelf) Save(_ context.Context, name string, token uint64, state place.State) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rows[name].token != token {
		return place.ErrStale
	}
	s.rows[name] = shelved{token, &state}
	return nil
}

// tally is what the one caller of an entity knows of it.
type tally struct {
	sum   int // of its last answer
	maybe int // calls since that have failed, and may have been handled, or may be yet
}

// answered reports whether an answer is one that the calls before allow.
func (t *tally) answered(sum int) bool {
	more := sum - t.sum - 1
	ok := more >= 0 && more <= t.maybe
	t.sum = sum
	t.maybe = max(t.maybe-max(more, 0), 0)
	return ok
}

// failed takes in that a call has no answer.
func (t *tally) failed(err error) {
	if !errors.Is(err, banyan.ErrNotDelivered) {
		t.maybe++
	}
}

// drain has a node give away its part of many entities, while others call all of them. Each key has one caller,
// who knows what comes next. The states are stored at every call: without that a node which stands still for
// longer than its lease, as on a busy machine, may lose what was answered.
func drain(count, rate int) error {
	k := counters(place.Saved(&shelf{rows: map[string]shelved{}}))
	s, err := open(3, k)
	if err != nil {
		return err
	}
	defer s.close()
	const callers = 100
	known := make([]tally, count)
	var wrong, failed atomic.Int64
	var said atomic.Value
	call := func(i int) time.Duration {
		began := time.Now()
		r, err := banyan.Call(s.ctx(i%2), k.Of(fmt.Sprint("key-", i)), add{1}, banyan.Timeout(10*time.Second))
		if err != nil {
			failed.Add(1)
			known[i].failed(err)
			said.Store(fmt.Errorf("calls have failed, none that was answered is lost by that; the last one: %w", err))
			return time.Since(began)
		}
		if before := known[i]; !known[i].answered(r.N) && wrong.Add(1) == 1 {
			fmt.Printf("key-%d: %d on %s, after %d and %d calls that may have been handled\n", i, r.N, r.Where, before.sum, before.maybe)
		}
		return time.Since(began)
	}
	// run has all callers call their keys in turn until over is closed.
	run := func(over <-chan struct{}, rate int) []time.Duration {
		var mu sync.Mutex
		var all []time.Duration
		var wg sync.WaitGroup
		for c := range callers {
			wg.Go(func() {
				var took []time.Duration
				pause := time.Second * callers / time.Duration(rate)
				next := time.Now().Add(pause * time.Duration(c) / callers)
				for i := c; ; i = (i + callers*7) % (count / callers * callers) {
					time.Sleep(time.Until(next))
					select {
					case <-over:
						mu.Lock()
						all = append(all, took...)
						mu.Unlock()
						return
					default:
					}
					due := next
					next = next.Add(pause)
					call(i)
					took = append(took, time.Since(due)) // a late call is one that has waited
				}
			})
		}
		wg.Wait()
		return all
	}
	began := time.Now()
	var wg sync.WaitGroup
	for c := range callers {
		wg.Go(func() {
			for i := c; i < count; i += callers {
				call(i)
			}
		})
	}
	wg.Wait()
	fmt.Printf("%d entities awake after %v\n", count, time.Since(began).Round(time.Millisecond))
	time.Sleep(3 * time.Second)

	over := make(chan struct{})
	time.AfterFunc(10*time.Second, func() { close(over) })
	before := figures.Durations("calls before", run(over, rate))
	over = make(chan struct{})
	var drained time.Duration
	var drainErr error
	go func() {
		time.Sleep(200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(s.ctx(2), time.Minute)
		defer cancel()
		began := time.Now()
		drainErr = s.members[2].Quiesce(ctx)
		drained = time.Since(began)
		time.Sleep(200 * time.Millisecond)
		close(over)
	}()
	during := figures.Durations("calls while a node drains", run(over, rate))
	moves := uint64(0)
	all, err := place.At(s.nodes[0].Name()).AllEntities(s.ctx(0), 0)
	if err != nil {
		return err
	}
	for _, f := range all.List {
		moves += f.Moves
	}
	fmt.Printf("drained in %v: %d shards moved; %v more at p99; %d calls lost, doubled or out of order, %d failed\n", drained.Round(time.Millisecond), moves, during-before,
		wrong.Load(), failed.Load())
	if wrong.Load() > 0 {
		return errors.New("calls were lost, doubled or out of order")
	}
	if err, ok := said.Load().(error); ok {
		return err
	}
	return drainErr
}

// join starts a third node beside two, and counts shards.
func join() error {
	k := counters()
	s, err := open(3, k) // a database of three has its majority then
	if err != nil {
		return err
	}
	defer s.close()
	where := func() (map[string]banyan.Atom, map[banyan.Atom]int) {
		at, on := map[string]banyan.Atom{}, map[banyan.Atom]int{}
		for _, p := range s.placers[0].List() {
			if strings.HasPrefix(p.Name, "counter/shard/") {
				at[p.Name] = p.Node
				on[p.Node]++
			}
		}
		return at, on
	}
	ctx, cancel := context.WithTimeout(s.ctx(2), time.Minute)
	defer cancel()
	if err := s.members[2].Quiesce(ctx); err != nil { // now there are two
		return err
	}
	before, on := where()
	fmt.Println("two nodes have", on)
	s.placers[2].Close()
	if err := errors.Join(s.dbs[2].Close(), s.nodes[2].Stop(ctx)); err != nil {
		return err
	}
	if err := s.node(2); err != nil {
		return err
	}
	if err := s.join(2, k); err != nil {
		return err
	}
	began := time.Now()
	for stable := 0; stable < 10 && time.Since(began) < time.Minute; stable++ {
		time.Sleep(500 * time.Millisecond)
		if _, now := where(); now[s.names[2]] < len(before)/3 {
			stable = 0
		}
	}
	after, on := where()
	moved, most := 0, 0
	for name, node := range after {
		if before[name] != node {
			moved++
		}
	}
	for _, n := range on {
		most = max(most, n)
	}
	fmt.Printf("a third one joins: %v; %d of %d shards moved (%d wanted), greatest share / mean %.3f\n", on, moved, len(after), len(after)/3,
		float64(most)*3/float64(len(after)))
	return nil
}
