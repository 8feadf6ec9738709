// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// ledger runs a roster of accounts in a world, and counts each message and each overlap.
type ledger struct {
	*world
	accounts *roster.Roster[*account, int]
	latency  time.Duration // the longest, between any two nodes
	// begin runs in each constructor. It may be nil.
	begin func(*account, *banyan.Self) error
	// overruns says that the test makes a process or a goroutine stop too late, which is logged.
	overruns bool

	mu       sync.Mutex
	accepted map[stream]int
	handled  map[stream]int
	parts    map[string]int // by key: its process and its goroutines
	reasons  []error        // of Terminate
	faults   []string
}

// stream is the messages of one sender to one key.
type stream struct{ Sender, Key string }

type account struct {
	l       *ledger              `place:"-"`
	key     string               `place:"-"`
	polls   []banyan.Later[bool] `place:"-"`
	cleanup time.Duration        `place:"-"` // how long Terminate takes
	// stalls makes Terminate outlast its Shutdown, after the account has been counted as gone. It may be nil.
	stalls func(reason error) bool
}

func withLedger(t *testing.T, seed uint64, latency time.Duration, f func(l *ledger), opts ...supervisor.ChildOption) {
	simulate(t, seed, nil, func(w *world) {
		l := &ledger{world: w, latency: latency, accepted: map[stream]int{}, handled: map[stream]int{}, parts: map[string]int{}}
		l.accounts = roster.New("accounts", l.newAccount, opts...)
		f(l)
		l.expectBalance()
		for _, m := range l.nodes {
			l.check(supervisor.Stop(m.ctx, m.top, nil, banyan.Timeout(time.Minute)))
		}
	})
}

func (l *ledger) newAccount(_ context.Context, self *banyan.Self, key string, _ int) (*account, error) {
	a := &account{l: l, key: key}
	if n := l.count(key, 0); n > 0 {
		l.fault("%s starts on %s next to %d processes and goroutines", key, self.Node().Name(), n)
	}
	if l.begin != nil {
		if err := l.begin(a, self); err != nil {
			return nil, err
		}
	}
	l.count(key, 1)
	return a, nil
}

func (a *account) Terminate(_ *banyan.Self, reason error) {
	pass(a.cleanup)
	a.l.count(a.key, -1)
	if a.stalls != nil && a.stalls(reason) {
		pass(20 * time.Second)
	}
	a.l.mu.Lock()
	defer a.l.mu.Unlock()
	a.l.reasons = append(a.l.reasons, reason)
}

// read starts a goroutine that needs some time to return.
func (a *account) read(self *banyan.Self, lag time.Duration) {
	a.l.count(a.key, 1)
	self.Go(func(ctx context.Context) error {
		<-ctx.Done()
		pass(lag)
		a.l.count(a.key, -1)
		return nil
	})
}

func (l *ledger) count(key string, delta int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parts[key] += delta
	return l.parts[key]
}

func (l *ledger) fault(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults = append(l.faults, fmt.Sprintf(format, args...))
}

// entry is a numbered message. Its handler takes For, and then casts to the key Forward, if there is one.
type entry struct {
	Sender  string
	Number  int
	For     time.Duration
	Forward string
	Padding []byte
}

func (m entry) Cast(a *account, self *banyan.Self) error {
	pass(m.For)
	s := stream{m.Sender, a.key}
	a.l.mu.Lock()
	want := a.l.handled[s]
	a.l.handled[s]++
	a.l.mu.Unlock()
	if m.Number != want {
		a.l.fault("%v: got message %d, want %d", s, m.Number, want)
	}
	if m.Forward != "" {
		a.l.cast(self, m.Forward, entry{Sender: a.key})
	}
	return nil
}

type calledEntry struct{ Entry entry }

func (m calledEntry) Call(a *account, self *banyan.Self) (bool, error) {
	return true, m.Entry.Cast(a, self)
}

// deferredEntry is answered by a goroutine.
type deferredEntry struct{ Entry entry }

func (m deferredEntry) Call(a *account, self *banyan.Self) (bool, error) {
	later := banyan.Defer[bool](self)
	self.Go(func(context.Context) error {
		pass(100 * time.Millisecond)
		return later.Reply(true)
	})
	return false, m.Entry.Cast(a, self)
}

// localEntry is not registered, so it cannot go to another node.
type localEntry struct{ Entry entry }

func (m localEntry) Cast(a *account, self *banyan.Self) error { return m.Entry.Cast(a, self) }

// longPoll is answered by the next endPolls.
type longPoll struct{ Repeatable bool }

func (m longPoll) Idempotent() bool { return m.Repeatable }

func (longPoll) Call(a *account, self *banyan.Self) (bool, error) {
	a.polls = append(a.polls, banyan.Defer[bool](self))
	return false, nil
}

type endPolls struct{}

func (endPolls) Call(a *account, self *banyan.Self) (banyan.Atom, error) {
	for _, poll := range a.polls {
		_ = poll.Reply(true) // its caller checks that
	}
	a.polls = nil
	return self.Node().Name(), nil
}

func init() {
	banyan.RegisterCast[entry]("%entry")
	banyan.RegisterCall[calledEntry]("%called_entry")
	banyan.RegisterCall[deferredEntry]("%deferred_entry")
	banyan.RegisterCall[longPoll]("%long_poll")
	banyan.RegisterCall[endPolls]("%end_polls")
}

// send numbers a message, and counts it. Every message must be accepted.
func (l *ledger) send(key string, m entry, send func(banyan.Dest[*account], entry) error) {
	l.sendTo(l.accounts.Of(key), key, m, send)
}

func (l *ledger) sendTo(to banyan.Dest[*account], key string, m entry, send func(banyan.Dest[*account], entry) error) {
	s := stream{m.Sender, key}
	l.mu.Lock()
	m.Number = l.accepted[s]
	l.accepted[s]++
	l.mu.Unlock()
	if err := send(to, m); err != nil {
		l.fault("%v: message %d: %v", s, m.Number, err)
	}
}

func (l *ledger) cast(ctx context.Context, key string, m entry) {
	l.send(key, m, func(to banyan.Dest[*account], m entry) error { return banyan.Cast(ctx, to, m) })
}

func (l *ledger) join(names ...string) { l.joinWith(l.accounts.Spec(), names...) }

func (l *ledger) joinWith(spec supervisor.Spec, names ...string) {
	for _, name := range names {
		m := l.joinWithoutRoster(name)
		for _, other := range l.names() {
			if other != name {
				l.sim.Bandwidth(name, other, l.latency/2, l.latency, 1<<30)
				l.sim.Bandwidth(other, name, l.latency/2, l.latency, 1<<30)
			}
		}
		pass(2 * time.Second) // or else it would start as a cluster of its own
		l.startRoster(m, spec)
	}
}

// open starts the nodes, and the keys k0, k1 and so on.
func (l *ledger) open(count int, names ...string) (keys []string) {
	l.join(names...)
	pass(3 * time.Second)
	all := map[string]int{}
	for i := range count {
		keys = append(keys, fmt.Sprint("k", i))
		all[keys[i]] = 0
	}
	l.check(l.accounts.Sync(l.on(names[0]), func(context.Context) (map[string]int, error) { return all, nil }))
	pass(3 * time.Second)
	return keys
}

func (l *ledger) expectBalance() {
	l.t.Helper()
	pass(time.Minute)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.faults) > 0 {
		l.t.Errorf("%d faults, first: %s", len(l.faults), l.faults[0])
	}
	for s, accepted := range l.accepted {
		if l.handled[s] != accepted {
			l.t.Errorf("%v: %d of %d messages were handled", s, l.handled[s], accepted)
			break
		}
	}
	if len(l.reasons) == 0 {
		l.t.Error("no process has stopped")
	}
	for _, warning := range l.warnings() {
		if strings.Contains(warning, "casts lost") || !l.overruns && strings.Contains(warning, "in time") {
			l.t.Errorf("the log has %q", warning)
			break
		}
	}
}

func (l *ledger) expectReasons(want error) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, reason := range l.reasons {
		if !errors.Is(reason, want) || !errors.Is(reason, banyan.ErrShutdown) || banyan.Abnormal(reason) {
			l.t.Fatalf("Terminate got %v, want %v", reason, want)
		}
	}
}

// traffic sends random messages from a node to each key, until stop is called.
func (l *ledger) traffic(node string, keys []string, seed uint64) (stop func()) {
	var stopped atomic.Bool
	var senders sync.WaitGroup
	ctx := l.on(node)
	for i, key := range keys {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		senders.Go(func() {
			for !stopped.Load() && !l.t.Failed() {
				l.sendAny(banyan.Within(ctx, time.Minute), r, key, entry{Sender: node})
				pass(time.Duration(r.IntN(400)) * time.Millisecond)
			}
		})
	}
	return func() {
		stopped.Store(true)
		senders.Wait()
		pass(2 * l.latency) // a node that is killed loses what it has just sent
	}
}

func (l *ledger) sendAny(ctx context.Context, r *rand.Rand, key string, m entry) {
	switch r.IntN(20) {
	case 0, 1:
		l.send(key, m, func(to banyan.Dest[*account], m entry) error {
			_, err := banyan.Call(ctx, to, calledEntry{m})
			return err
		})
	case 2:
		l.send(key, m, func(to banyan.Dest[*account], m entry) error {
			_, err := banyan.Call(ctx, to, deferredEntry{m})
			return err
		})
	case 3:
		m.For = 40 * time.Millisecond
		for range 10 {
			l.cast(ctx, key, m)
		}
	default:
		l.cast(ctx, key, m)
	}
}

// TestHandoverHistories runs joins and drains, which may overlap, while every node sends to every key. Each message is
// handled once and in order, and no process or goroutine overlaps with a successor.
func TestHandoverHistories(t *testing.T) {
	latencies := []time.Duration{2 * time.Millisecond, 40 * time.Millisecond, 200 * time.Millisecond}
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withLedger(t, seed, latencies[seed%3], func(l *ledger) { l.joinAndDrain(seed) })
		})
	}
}

func (l *ledger) joinAndDrain(seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	l.begin = func(a *account, self *banyan.Self) error {
		lag := time.Duration(a.key[len(a.key)-1]%3) * 300 * time.Millisecond
		pass(lag)
		a.read(self, lag)
		return nil
	}
	keys := l.open(10, three[:2]...)
	stops := map[string]func(){}
	for _, name := range l.names() {
		stops[name] = l.traffic(name, keys, r.Uint64())
	}
	for step := range 6 {
		pass(pick(r, []time.Duration{0, 100 * time.Millisecond, time.Second, 3 * time.Second}))
		if len(l.nodes) < 3 || len(l.nodes) < 4 && r.IntN(2) == 0 {
			name := fmt.Sprintf("n%d@sim", step)
			l.join(name)
			stops[name] = l.traffic(name, keys, r.Uint64())
			continue
		}
		name := pick(r, l.names())
		m := l.nodes[name]
		l.check(m.members.Quiesce(banyan.Within(m.ctx, time.Minute)))
		stops[name]()
		delete(stops, name)
		l.check(l.leave(name))
	}
	pass(3 * time.Second)
	for _, name := range l.names() {
		stops[name]()
	}
	l.expectReasons(roster.ErrMoved)
}

func TestBacklogFollowsItsKey(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		keys := l.open(6, three[:2]...)
		for range 200 {
			for _, key := range keys { // together they need several parts
				l.cast(l.on("b@sim"), key, entry{For: 100 * time.Millisecond, Padding: make([]byte, 10_000)})
			}
		}
		l.check(l.nodes["a@sim"].members.Quiesce(banyan.Within(l.on("a@sim"), 2*time.Second)))
		l.check(l.leave("a@sim"))
	})
}

func TestMovingKeysCastToEachOther(t *testing.T) {
	withLedger(t, 1, 40*time.Millisecond, func(l *ledger) {
		keys := l.open(10, "a@sim")
		for range 100 {
			for i, key := range keys {
				l.cast(l.on("a@sim"), key, entry{For: 100 * time.Millisecond, Forward: keys[i^1]})
			}
		}
		l.join("b@sim")
		l.check(l.leave("a@sim"))
	})
}

// The answer to a fence is small, and passes a large cast on a slow connection.
func TestLargeCastInFlightFollowsItsKey(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		keys := l.open(6, three[:2]...)
		l.sim.Bandwidth("b@sim", "a@sim", time.Millisecond, 2*time.Millisecond, 4_000_000)
		var senders sync.WaitGroup
		for _, key := range keys {
			senders.Go(func() { l.cast(l.on("b@sim"), key, entry{Padding: make([]byte, 6_000_000)}) })
		}
		pass(10 * time.Millisecond)
		l.check(l.nodes["a@sim"].members.Quiesce(l.on("a@sim")))
		senders.Wait()
	})
}

func TestOldProcessHandlesCastsThatCannotMove(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		castLocal := func(to banyan.Dest[*account], m entry) error { return banyan.Cast(l.on("a@sim"), to, localEntry{m}) }
		for _, key := range l.open(6, "a@sim") {
			for range 200 {
				l.send(key, entry{For: 100 * time.Millisecond}, castLocal)
			}
		}
		l.join("b@sim")
		pass(time.Minute)
		l.expectReasons(roster.ErrMoved)
	})
}

func TestCastsDuringTerminateMoveOrAreRefused(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		l.begin = func(a *account, _ *banyan.Self) error {
			a.cleanup = 2 * time.Second
			return nil
		}
		keys := l.open(6, "a@sim")
		l.join("b@sim")
		pass(time.Second)
		ctx := l.on("a@sim")
		var senders sync.WaitGroup
		for _, key := range keys {
			l.cast(ctx, key, entry{})
			senders.Go(func() {
				err := banyan.Cast(ctx, l.accounts.Of(key), localEntry{entry{Sender: "local"}})
				if err != nil {
					expectIs(l.t, err, banyan.ErrNotRegistered)
					return
				}
				l.mu.Lock()
				defer l.mu.Unlock()
				l.accepted[stream{"local", key}]++
			})
		}
		senders.Wait()
	})
}

func TestBacklogSurvivesAKillInTerminate(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		l.overruns = true
		var stalled atomic.Int32
		l.begin = func(a *account, self *banyan.Self) error {
			if self.Node().Name() == "a@sim" {
				a.stalls = func(reason error) bool { return errors.Is(reason, roster.ErrMoved) && stalled.Add(1) > 0 }
			}
			return nil
		}
		for _, key := range l.open(6, "a@sim") {
			for range 100 {
				l.cast(l.on("a@sim"), key, entry{For: 100 * time.Millisecond})
			}
		}
		l.join("b@sim")
		pass(time.Minute)
		if stalled.Load() == 0 {
			l.fault("no key has moved")
		}
		l.stop("a@sim", stops["supervisor"]) // its other keys move, and stall too
	})
}

func TestRemovedKeyHandlesItsBacklog(t *testing.T) {
	withLedger(t, 1, 200*time.Millisecond, func(l *ledger) {
		for _, key := range l.open(4, three[:2]...) {
			for range 200 {
				l.cast(l.on("b@sim"), key, entry{For: 100 * time.Millisecond})
			}
			l.check(l.accounts.Remove(l.on("a@sim"), key))
		}
		pass(time.Minute)
		l.expectReasons(roster.ErrRemoved)
	})
}

func TestLongTurnDelaysAJoin(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		for _, key := range l.open(6, "a@sim") {
			l.cast(l.on("a@sim"), key, entry{For: 20 * time.Second})
			l.cast(l.on("a@sim"), key, entry{})
		}
		l.join("b@sim")
	})
}

// The successor's constructor keeps failing, so the key returns.
func TestCastsSurviveFailedStarts(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		l.begin = func(_ *account, self *banyan.Self) error {
			if self.Node().Name() == "b@sim" {
				return errors.New("injected failure")
			}
			return nil
		}
		for _, key := range l.open(6, "a@sim") {
			for range 100 {
				l.cast(l.on("a@sim"), key, entry{For: 100 * time.Millisecond})
			}
		}
		l.join("b@sim")
	})
}

func TestLongPollDoesNotBlockAMove(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		key := l.open(1, "a@sim")[0]
		l.join("b@sim")
		pass(time.Second)
		from, err := banyan.Call(l.on("a@sim"), l.accounts.Of(key), endPolls{})
		l.check(err)
		ctx := banyan.Within(l.on("a@sim"), time.Minute)
		var polls sync.WaitGroup
		var repeated, single error
		polls.Go(func() { _, repeated = banyan.Call(ctx, l.accounts.Of(key), longPoll{Repeatable: true}) })
		polls.Go(func() { _, single = banyan.Call(ctx, l.accounts.Of(key), longPoll{}) })
		pass(time.Second)
		l.check(l.nodes[string(from)].members.Quiesce(l.on(string(from))))
		pass(time.Second)
		to, err := banyan.Call(ctx, l.accounts.Of(key), endPolls{})
		polls.Wait()
		if err != nil || to == from || repeated != nil {
			l.t.Errorf("it went from %s to %s: %v; the idempotent poll got %v", from, to, err, repeated)
		}
		expectIs(l.t, single, banyan.ErrDied)
		expectIs(l.t, single, roster.ErrMoved)
		l.expectReasons(roster.ErrMoved)
	})
}

func TestRestartWaitsForGoroutines(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		l.begin = func(a *account, self *banyan.Self) error {
			a.read(self, time.Second)
			return nil
		}
		key := l.open(1, "a@sim")[0]
		old, err := l.accounts.Of(key).Resolve(l.on("a@sim"))
		l.check(err)
		l.check(banyan.SendExit(l.on("a@sim"), old.PID(), errors.New("injected crash")))
		pass(time.Millisecond)
		l.cast(l.on("a@sim"), key, entry{})
	})
}

// More keys move than a node starts at once. Those that have to wait keep running.
func TestFailedStartDoesNotWaitForItsGoroutines(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		l.overruns = true
		var starts atomic.Int32
		l.begin = func(_ *account, self *banyan.Self) error {
			if starts.Add(1) > 1 {
				return nil
			}
			self.Go(func(context.Context) error {
				pass(50 * time.Second)
				return nil
			})
			return errors.New("injected failure")
		}
		l.join("a@sim")
		l.check(l.accounts.Add(l.on("a@sim"), "key", 0))
		pass(10 * time.Second)
		if n := starts.Load(); n != 2 {
			l.fault("%d starts, want 2", n)
		}
		l.check(l.accounts.Remove(l.on("a@sim"), "key"))
	}, supervisor.Shutdown(time.Minute))
}

func TestKeyStopsOnlyWhenItsSuccessorCanStart(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		l.begin = func(*account, *banyan.Self) error {
			pass(900 * time.Millisecond)
			return nil
		}
		keys := l.open(3000, "a@sim")
		l.join("b@sim")
		pass(500 * time.Millisecond)
		down := 0
		for _, key := range keys {
			down += 1 - l.count(key, 0)
		}
		if down == 0 || down > 1024 {
			l.t.Errorf("%d keys are down", down)
		}
	})
}
