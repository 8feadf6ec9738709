// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

const (
	probeKeys     = 4
	probePrefix   = "p"
	probeInterval = second
	pollInterval  = 5 * second
)

// watchedKeys are the accounts that have a watcher and a follower.
var watchedKeys = []string{"k0", "k1"}

// observers are the clients that run throughout a scenario.
type observers struct {
	w      *world
	ctx    context.Context
	cancel context.CancelFunc
	all    sync.WaitGroup
}

func (w *world) startObservers() *observers {
	o := &observers{w: w}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	for op := range w.scenario.ops() {
		if op.has(Dialed) && w.outsider == nil {
			outsider := w.cluster.Dial("client@sim")
			w.locked(func() { w.outsider = outsider })
		}
	}
	for i := range probeKeys {
		o.repeat(probeInterval, func(round int) {
			if w.eventful() {
				o.probe(round+i, fmt.Sprint(probePrefix, i))
			}
		})
	}
	if w.scenario.AbsentReads {
		o.repeat(probeInterval, func(round int) {
			if w.eventful() {
				o.probeAbsent(round)
			}
		})
	}
	if w.scenario.Devices {
		o.startDevices()
	}
	if w.scenario.Members {
		o.startMembers()
	}
	if w.scenario.Shifts {
		o.startShifts()
	}
	for i, key := range watchedKeys {
		if !w.plan.processes[account+"/"+key] {
			continue
		}
		o.repeat(second, func(round int) { o.stream(round+i, key, o.watch) })
		if w.plan.uses[journal] {
			o.repeat(second, func(round int) { o.stream(round+i, key, o.follow) })
		}
	}
	o.repeat(pollInterval, func(round int) {
		if w.eventful() {
			w.pollRuns(round)
		}
	})
	o.repeat(pollInterval, func(int) { w.pollAlarms() }) // apart, because a poll of runs waits for the cluster
	return o
}

// eventful reports whether a step is under way, or was recently. The observers rest in a long pause, to save CPU time.
func (w *world) eventful() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tasks > 0 || now()-w.lastTask < lasting
}

// isUndisturbedSince reports whether no fault, command or failure of a program can have affected the time since began.
func (o *observers) isUndisturbedSince(began Duration) bool {
	w := o.w
	w.mu.Lock()
	defer w.mu.Unlock()
	return o.ctx.Err() == nil && w.idle(began, now()) && w.calm(began, now())
}

func (o *observers) stop() {
	o.cancel()
	o.all.Wait()
}

func (o *observers) repeat(pause Duration, f func(round int)) {
	o.all.Go(func() {
		for round := 0; o.ctx.Err() == nil; round++ {
			f(round)
			_ = sleepFor(o.ctx, pause) // the loop checks ctx
		}
	})
}

// probe writes to a key that only shares its shard and its node with those of the programs.
func (o *observers) probe(number int, key string) {
	w := o.w
	n, done := w.pick(number)
	defer done()
	if n == nil {
		return
	}
	began := now()
	reply, err := n.build.processes[account].call(n.ctx, key, &Op{}, Message{Ping: true}, banyan.Timeout(clientTimeout.std()))
	if err != nil || now()-began > stall {
		w.tracef("the probe of %s through node %d took %v: %v", key, n.number, now()-began, err)
	}
	w.locked(func() { w.probes = append(w.probes, probe{key, period{from: began, to: now()}, reply.Fence, err}) })
}

// stream runs f on a node, until that or the scenario ends.
func (o *observers) stream(number int, key string, f func(ctx context.Context, n *node, key string)) {
	n, done := o.w.pick(number)
	done() // a node that stops does not wait for streams
	if n == nil {
		return
	}
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	defer context.AfterFunc(o.ctx, cancel)()
	f(ctx, n, key)
}

func (o *observers) watch(ctx context.Context, n *node, key string) {
	w, address := o.w, account+"/"+key
	last := 0
	for got, err := range n.build.processes[account].watch(ctx, key) {
		if err != nil {
			return
		}
		w.locked(func() {
			w.checkView(wrongRead, address, got)
			w.confirm(got.head, byRead)
			if got.head != 0 && got.head < last && len(w.restores) == 0 {
				w.fail(staleRead, nil, "the watcher of %s went back from turn %d to %d at %v", address, last, got.head, now())
			}
			w.watched[address] = got
		})
		last = max(last, got.head)
	}
}

// follow continues from the last cursor, as a browser does.
func (o *observers) follow(ctx context.Context, n *node, key string) {
	w := o.w
	cursor, began := "", now()
	w.locked(func() {
		if list := w.followed[key]; len(list) > 0 {
			cursor = list[len(list)-1].cursor
		}
	})
	for got, err := range n.build.accounts.follow(ctx, key, cursor) {
		if errors.Is(err, place.ErrGap) {
			w.locked(func() { w.noteGap(key, cursor, began) })
		}
		if err != nil {
			return
		}
		w.locked(func() {
			w.checkEntry(got)
			if got.cursor <= cursor {
				w.fail(outOfOrder, w.restoreFacts(), "the follower got %+v after the cursor %q", got, cursor)
			}
			w.followed[key] = append(w.followed[key], got)
		})
		cursor = got.cursor
	}
}

func (w *world) pollAlarms() {
	for _, m := range w.members() {
		w.mu.Lock()
		monitor, ready := m.node.monitor, m.node.state == nodeReady
		w.mu.Unlock()
		if monitor == nil || !ready {
			continue
		}
		for _, a := range monitor.Alarms() {
			w.locked(func() { w.alarms = append(w.alarms, alarm{Duration(a.Since.Sub(firstStep)), now(), a.Kind, a.Text}) })
		}
	}
}
