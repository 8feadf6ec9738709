// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
)

// Meters are devices that are mostly offline. In each round a meter
//
//  1. is offline, while a job waits for it;
//  2. connects to some node, and stays awake briefly;
//  3. sends a burst of readings, and loses its connection at once.
//
// Faults and commands add the other ways to lose a connection. Other nodes send to it whenever it is offline.

const (
	meterKind   = "meter"
	dispatchJob = "dispatch"
	meterKeys   = 3

	readingTime = 5 * millisecond
	// awakeTime allows for an attempt that was under way when the meter connected, and so is repeated a second later.
	awakeTime = 2 * second
	// dispatchPause is the delay that a job asks for. It is longer than a round.
	dispatchPause = 8 * second
	// longSleep lets the backoff of a job grow beyond awakeTime.
	longSleep = 28 * second
)

// departure is how a meter loses its connection.
type departure string

const (
	byClose   departure = "close"   // the read function returns
	byCancel  departure = "cancel"  // the context is canceled, as by a drain
	byReplace departure = "replace" // a newer connection takes the key
	byStop    departure = "stop"    // the process stops itself
)

var departures = []departure{byClose, byCancel, byReplace, byStop}

type (
	// meter is the process of one connection.
	meter struct {
		readings atomic.Int64
		stopping pace.Latch
	}
	reading   struct{}
	stopMeter struct{}
	nudge     struct{}
	// dispatch is the argument of a job, and its call. Without a Pause the job passes registry.ErrOffline on.
	dispatch struct {
		Key   string
		Round int
		Pause Duration
	}
)

func init() {
	banyan.RegisterCast[nudge]("%nudge_meter")
	banyan.RegisterCall[dispatch]("%dispatch_meter")
}

func (reading) Cast(m *meter, self *banyan.Self) error {
	if sleepFor(self, readingTime) == nil {
		m.readings.Add(1)
	}
	return nil
}

func (stopMeter) Cast(_ *meter, self *banyan.Self) error {
	self.Stop(nil)
	return nil
}

func (nudge) Cast(*meter, *banyan.Self) error            { return nil }
func (dispatch) Call(*meter, *banyan.Self) (bool, error) { return true, nil }

// Terminate takes time, as one that records presence does.
func (m *meter) Terminate(*banyan.Self, error) {
	m.stopping.Open()
	sleep(20 * readingTime)
}

// meterBuild has the declarations for meters.
type meterBuild struct {
	meters     *registry.Registry[*meter]
	dispatches *place.Job[dispatch]
}

func (b *build) declareMeters() {
	b.meters = registry.New[*meter](meterKind, place.Shards(2))
	b.dispatches = place.Jobs(dispatchJob, b.runDispatch)
	b.placed = append(b.placed, b.meters, b.dispatches)
}

// runDispatch never fails, and succeeds once its round is over. So no other oracle needs to know of it.
func (b *build) runDispatch(ctx context.Context, m dispatch) error {
	delivered, awaited := nodeOf(ctx).w.awaitedDispatches.Load(m)
	if !awaited {
		return nil
	}
	_, err := banyan.Call(ctx, b.meters.Of(m.Key), m)
	switch {
	case err == nil:
		delivered.(*pace.Latch).Open()
		return nil
	case m.Pause == 0 && errors.Is(err, registry.ErrOffline):
		return err
	}
	return place.NotNow(err, max(m.Pause, second).std())
}

func (o *observers) startMeters() {
	w := o.w
	long := slices.ContainsFunc(w.scenario.Steps, func(s Step) bool { return s.At > longSleep })
	for i := range meterKeys {
		random := rand.New(rand.NewPCG(w.scenario.Seed, uint64(i)))
		o.repeat(second, func(round int) {
			if w.isFixed() || !w.eventful() {
				return
			}
			r := meterRound{observers: o, began: now(), node: random.IntN(60), readings: 1 + random.IntN(50)}
			r.dispatch = dispatch{fmt.Sprint("m", i), round, dispatchPause}
			r.asleep = Duration(random.Int64N(int64(3 * second)))
			r.departure = departures[random.IntN(len(departures))]
			if long && i == 0 && round == 0 {
				r.Pause, r.asleep = 0, longSleep
			}
			r.run()
		})
	}
}

// meterRound is one round of a meter. All its connections have ended when run returns.
type meterRound struct {
	*observers
	dispatch
	began     Duration
	node      int // of the connection; others are counted from it
	asleep    Duration
	readings  int
	departure departure
}

func (r meterRound) run() {
	delivered := &pace.Latch{}
	r.w.awaitedDispatches.Store(r.dispatch, delivered)
	defer r.w.awaitedDispatches.Delete(r.dispatch)
	enqueued := r.on(2, func(n *node) error { return n.build.dispatches.Enqueue(n.ctx, r.dispatch) }) == nil
	if sleepFor(r.ctx, r.asleep) != nil {
		return
	}
	r.expectOffline("asleep")
	r.stream(r.node, r.Key, func(ctx context.Context, n *node, _ string) {
		r.connect(ctx, n, func(ctx context.Context) {
			awake, cancel := context.WithTimeout(ctx, awakeTime.std())
			defer cancel()
			missed := delivered.Wait(awake) != nil && ctx.Err() == nil
			if missed && enqueued && r.w.scenario.Limits.Memory == 0 && r.undisturbed() {
				r.fail(startedLate, dispatchJob, "its job has not run within %v of the connection", awakeTime)
			}
			<-awake.Done()
		})
	})
	r.expectOffline("gone")
}

// connect serves one connection, which sends its readings when awake has returned.
func (r meterRound) connect(ctx context.Context, n *node, awake func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var others sync.WaitGroup
	defer others.Wait()
	m, accepted := &meter{}, int64(0)
	err := n.build.meters.Serve(ctx, r.Key, nil, m, func(open context.Context, process banyan.Ref[*meter]) error {
		awake(open)
		for range r.readings {
			if ctx.Err() == nil && banyan.Cast(open, process, reading{}) == nil {
				accepted++
			}
		}
		switch r.departure {
		case byClose:
			others.Go(func() {
				sleep(millisecond)
				r.expectOffline("closing")
			})
			return nil
		case byCancel:
			cancel()
		case byReplace:
			others.Go(func() {
				defer cancel() // a fault may have kept the newer one from its key
				r.replace(n, m)
			})
		case byStop:
			_ = banyan.Cast(open, process, stopMeter{}) // it may have been killed
			if m.stopping.Wait(open) == nil {
				r.expectOffline("stopping")
			}
		}
		<-open.Done()
		return nil
	})
	r.w.tracef("meter %s on node %d ends by %s: %v", r.Key, n.number, r.departure, err)
	if handled := m.readings.Load(); handled != accepted && r.unharmedOn(n) {
		r.fail(castLost, string(r.departure), "%d of %d readings were handled", handled, accepted)
	}
}

// replace takes the key from the process of an older connection, and closes.
func (r meterRound) replace(olderNode *node, older *meter) {
	r.stream(r.node+1, r.Key, func(ctx context.Context, n *node, _ string) {
		_ = n.build.meters.Serve(ctx, r.Key, nil, &meter{}, func(context.Context, banyan.Ref[*meter]) error { // a fault may fail it
			if !older.stopping.IsOpen() && r.undisturbed() && r.unharmedOn(olderNode) {
				r.fail(twoHolders, string(byReplace), "the newer connection is open before the older process has stopped")
			}
			return nil
		})
	})
}

// expectOffline sends a cast and a call from another node to a meter without a connection. No fault lets the call
// succeed. The cast is sent if a fault keeps the node of the last connection from answering.
func (r meterRound) expectOffline(state string) {
	check := func(what string, err error) error {
		if err == nil && (what == "call" || r.undisturbed()) {
			r.fail(wrongRead, state, "a %s has succeeded without a connection", what)
		} else if err != nil && !errors.Is(err, registry.ErrOffline) && r.undisturbed() {
			r.fail(failedWithoutFault, state, "a %s without a connection: %v", what, err)
		}
		return err
	}
	_ = r.on(1, func(n *node) error { // check has seen the errors
		ctx, cancel := context.WithTimeout(n.ctx, clientTimeout.std())
		defer cancel()
		to := n.build.meters.Of(r.Key)
		return errors.Join(check("cast", banyan.Cast(ctx, to, nudge{})), check("call", errorOf(banyan.Call(ctx, to, r.dispatch))))
	})
}

// on calls f with a ready node, which is counted from that of the connection.
func (r meterRound) on(offset int, f func(*node) error) error {
	n, done := r.w.pick(r.node + offset)
	defer done()
	if n == nil {
		return errGone
	}
	return f(n)
}

// undisturbed reports whether neither a fault, a command nor a program's own failure can have affected the round.
func (r meterRound) undisturbed() bool { return r.isUndisturbedSince(r.began) }

// unharmedOn reports whether no fault can have affected the round, and a node is still running.
func (r meterRound) unharmedOn(n *node) bool {
	w := r.w
	w.mu.Lock()
	defer w.mu.Unlock()
	return r.ctx.Err() == nil && n.state == nodeReady && w.unharmed(r.began, now())
}

func (r meterRound) fail(s Symptom, fact, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.w.locked(func() { r.w.fail(s, []string{meterKind, fact}, "%s at %v: %s", r.Key, now(), text) })
}
