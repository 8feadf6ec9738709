// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/test/memengine"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// firstStep is the virtual time from which steps count. The cluster has started by then.
var firstStep = time.Date(2000, 1, 1, 0, 0, 10, 0, time.UTC)

func now() Duration { return Duration(time.Since(firstStep)) }

func sleep(d Duration) { time.Sleep(d.std()) }

// sleepFor returns the error of ctx if that is done first.
func sleepFor(ctx context.Context, d Duration) error {
	if d == 0 {
		return nil
	}
	select {
	case <-time.After(d.std()):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// world is one run of a scenario.
type world struct {
	scenario *Scenario
	plan     *plan
	cluster  *servicetest.Cluster
	clocks   *wallclock.Offsets
	store    *outsideStore
	server   *memengine.Server // nil without Scenario.Engine
	trace    io.Writer         // or nil
	shifting atomic.Bool       // some clocks are wrong
	// gatherings counts the actions that want the cluster gathered.
	gatherings atomic.Int64
	// rollout holds a value while the operator takes nodes down.
	rollout chan struct{}
	// hangs is done when the executions that hang are to return.
	hangs    context.Context
	endHangs context.CancelFunc
	// following is done when the subscriptions of Scenario.Shifts are to stop.
	following    context.Context
	endFollowing context.CancelFunc
	// awaitedDispatches has a *pace.Latch for the dispatch to each meter whose round is under way.
	awaitedDispatches sync.Map

	// mu is never held while virtual time passes.
	mu sync.Mutex
	history
	machines []*machine
	builds   map[string]*build // by the description of their Build
	tasks    int               // steps and restarts in progress
	lastTask Duration          // when one has last ended
	adding   bool              // a new node is starting
	// fixed means that the operator has fixed the program: no outcome other than success remains.
	fixed      bool
	fixedAt    Duration
	runs       map[token]*run
	holders    map[string][]holder // by the name of their token
	slowStarts map[string]Duration // by key: the next constructor takes that long
	shifts     []*shift            // that have not exited
	restoring  *clusterRestore     // or nil
	outsider   context.Context     // of a client that is not a member, or nil
}

// Result is what a scenario has shown.
type Result struct {
	Violations []Violation
	Executions int
	Elapsed    Duration // in virtual time
}

// Run runs a scenario in this process, and calls report before the cluster stops. trace may be nil.
func Run(t *testing.T, s *Scenario, trace io.Writer, report func(Result)) {
	t.Setenv("BANYAN_SEED", fmt.Sprint(s.Seed))
	w := &world{
		scenario:   s,
		plan:       newPlan(s),
		clocks:     &wallclock.Offsets{},
		store:      &outsideStore{rows: map[string]storeRow{}},
		trace:      trace,
		history:    newHistory(),
		builds:     map[string]*build{},
		runs:       map[token]*run{},
		holders:    map[string][]holder{},
		slowStarts: map[string]Duration{},
	}
	if s.Engine {
		w.server = memengine.NewServer(s.Seed)
	}
	w.following, w.endFollowing = context.WithCancel(context.Background())
	defer w.endFollowing()
	w.store.lateSave = func(name string) {
		w.locked(func() {
			w.fail(twoHolders, []string{vault}, "a save of %s has succeeded at %v, after the next load", name, now())
		})
	}
	parts := []any{
		&servicehook.Machines[*banyan.Node, db.Options, *db.DB]{StartDB: w.startDB, Placement: placementOf, Stalls: w.stalls},
		service.With(banyan.WithLogger(slog.New(logHandler{w: w}))),
		service.Provide(w.provideNode),
		service.Before(w.restoreBeforeStart),
		service.Start(func(ctx context.Context, _ *service.Service) error { return nodeOf(ctx).started() }),
	}
	for _, p := range w.build(s.First).placed {
		parts = append(parts, p)
	}
	if s.Shifts {
		parts = append(parts, service.Before(startShifts))
	}
	if w.plan.transacts {
		parts = append(parts, service.Before(openCommits))
	}
	if s.Carries {
		parts = append(parts, declareCarried())
	}
	if s.shiftsClocks() { // idle time is not skipped then
		parts = append(parts, w.clocks)
	}
	servicetest.RunService(t, s.Nodes, func(c *servicetest.Cluster) {
		w.cluster = c
		w.traceNetwork()
		w.rollout = make(chan struct{}, 1)
		w.hangs, w.endHangs = context.WithCancel(context.Background())
		violations := w.run()
		w.mu.Lock()
		result := Result{violations, len(w.executions), now()}
		w.mu.Unlock()
		report(result)
	}, parts...)
}

func (w *world) startDB(ctx context.Context, number int, node *banyan.Node, o db.Options) (*db.DB, error) {
	otherLease := w.scenario.Seed%4 == 0 && number != 1 // as in a rolling change
	if w.scenario.Engine {
		return w.startOnEngine(ctx, w.machine(number), node, otherLease)
	}
	if otherLease {
		o.Lease = 2 * time.Second
	}
	return dbInternals.StartOn(ctx, node, w.machine(number).disk.mount(), o)
}

// run takes the steps, applies the remedies, and asks the oracles.
func (w *world) run() []Violation {
	if w.plan.retires {
		if err := w.issueVoucher(); err != nil {
			return []Violation{violation(noAnswer, []string{voucherKind}, "%v", err)}
		}
	}
	w.cluster.Pass(-now().std())
	observers := w.startObservers()
	for _, step := range w.scenario.Steps {
		w.cluster.Pass((step.At - now()).std())
		if step.Program != nil {
			w.spawn(func() { w.runProgram(step.Node, step.Program) })
		} else {
			w.spawn(func() { w.act(step.Node, step.Action) })
		}
	}
	found := w.settle()
	observers.stop()
	if w.scenario.Devices && len(found) == 0 {
		found = w.awaitLocker()
	}
	if w.scenario.Devices && len(found) == 0 {
		found = w.awaitTills()
	}
	if w.scenario.Members && len(found) == 0 {
		found = w.awaitMembers()
	}
	if w.plan.retires && len(found) == 0 {
		found = w.checkVoucher()
	}
	if w.plan.uses[order] && len(found) == 0 {
		found = w.checkFind()
	}
	if w.scenario.Shifts && len(found) == 0 {
		found = w.awaitShifts()
	}
	w.endFollowing() // the polls of a subscription keep idle time from being skipped
	if len(found) == 0 && w.scenario.Age > 0 {
		found = w.age()
	}
	if len(found) == 0 && w.scenario.Purge > 0 {
		found = w.purge()
	}
	return found
}

// spawn starts a task, which settle waits for.
func (w *world) spawn(f func()) {
	w.locked(func() { w.tasks++ })
	go func() {
		defer w.locked(func() {
			w.tasks--
			w.lastTask = now()
		})
		f()
	}()
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) isFixed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fixed
}

func (w *world) build(spec Build) *build {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.builds[spec.describe()] == nil {
		w.builds[spec.describe()] = w.declare(spec)
	}
	return w.builds[spec.describe()]
}

// during adds a period to a list of the history. It lasts until end is called.
func (w *world) during(list *[]*period, what string) (end func()) {
	p := &period{now(), never, what}
	w.locked(func() { *list = append(*list, p) })
	return func() { w.locked(func() { p.to = min(p.to, now()) }) }
}

// fail records a violation. mu must be held.
func (w *world) fail(s Symptom, facts []string, format string, args ...any) {
	const most = 10 // of one sort, so that a frequent one displaces no other
	v := violation(s, facts, format, args...)
	sort := fmt.Sprint(v.Symptom, v.Facts)
	w.reported[sort]++
	if w.reported[sort] <= most {
		w.violations = append(w.violations, v)
	}
}

func (w *world) tracef(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%11.6fs  %s\n", now().std().Seconds(), fmt.Sprintf(format, args...))
	}
}

// logHandler records the errors that the nodes log.
type logHandler struct {
	w     *world
	attrs string
}

func (h logHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.w.trace != nil && level >= slog.LevelInfo
}

func (h logHandler) WithGroup(string) slog.Handler { return h }

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.attrs += " " + a.String()
	}
	return h
}

func (h logHandler) Handle(_ context.Context, r slog.Record) error {
	var text strings.Builder
	text.WriteString(r.Message + h.attrs)
	for a := range r.Attrs {
		fmt.Fprintf(&text, " %.400q", a)
	}
	h.w.tracef("log: %v %s", r.Level, &text)
	if r.Level < slog.LevelError {
		return nil
	}
	w := h.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if ownFailure(text.String()) {
		w.noises = append(w.noises, &period{now(), now(), "crash"})
	} else {
		w.errorLogs = append(w.errorLogs, logRecord{now(), r.Message, text.String()})
	}
	return nil
}

// ownFailure reports whether a text is about a failure that a program has asked for.
func ownFailure(text string) bool {
	hung := strings.Contains(text, "the step did not return after its timeout") // only the outcome Hang causes it
	refused := strings.Contains(text, tooOld)                                   // checkRefusals checks its reason
	expired := saysExpired(text)                                                // checkExpiry checks its time
	return hung || refused || expired || strings.Contains(text, scripted) || strings.Contains(text, place.ErrTaken.Error())
}
