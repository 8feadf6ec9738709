// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/addlog"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
)

// workRun is one run of a job, a step, a log entry or a request with an idempotency key. It is to them what a cause is
// to a turn: all that the run sends gets its identity from it. It implements turn.Cause.
type workRun struct {
	// prepare, if it is not nil, is called before each use of workID. It may set that, or refuse the use.
	prepare func() error
	// batch says that it stands for several log entries, and has no workID: see runBatch.
	batch bool
	workID
	log    *addlog.Attempt // nil unless the work has a row
	option *requestOption  // nil unless it is a request

	added positions // see identifyDetached
	sent  positions // see sentRows
	// done says that the work has succeeded and is not run again. Goroutines that outlive it make ordinary calls.
	done atomic.Bool

	mu      sync.Mutex // taken before those of trail and log
	numbers callNumbers
	// These are the calls that have had no effect, and on whose outcomes nothing has been built yet. Any effect builds
	// on a refusal. Only one at the same receiver builds on a reply, which is usually that of a read.
	unchanged map[string][]*nestedCall // by receiver
	refusals  []refusedCall
	// builtUpon has the refusals on which this run has built.
	builtUpon []refusedCall
}

// workID is what all runs of some work have in common.
type workID struct {
	name string // for the log
	// id is what other systems get, or "" for a request.
	id string
	// root is what the ids of added work derive from, and sends what those of receipts do. Unlike root, sends tells
	// apart instances, and all rounds that have had an effect.
	root, sends string
	instance    string
	// request is the digest of a request, or "". Its key may be used again when its receipts have expired.
	request string
	// idsHaveTimes says that the times in a message are a part of its id, as 116a1a9d has it for jobs and steps.
	idsHaveTimes bool
	trail        *calltrail.Attempt
}

type refusedCall struct {
	id  string
	err error
}

// newStoredRun begins an attempt at a job or a step.
func newStoredRun(name, id string, round int, instance string, trail *calltrail.Attempt, log *addlog.Attempt) *workRun {
	root := digestOf(id, strconv.Itoa(round))
	sends := digestOf(root, instance, strconv.FormatUint(trail.Epoch(), 10))
	return &workRun{name: name, id: id, root: root, sends: sends, instance: instance, idsHaveTimes: true, trail: trail, log: log}
}

func runOf(ctx context.Context) *workRun {
	r, _ := turn.CauseOf(ctx).(*workRun)
	return r
}

// liveRun is runOf, or nil if the work does not run again.
func liveRun(ctx context.Context) *workRun {
	if r := runOf(ctx); r != nil && !r.done.Load() {
		return r
	}
	return nil
}

func (r *workRun) ready() error {
	if r.prepare == nil {
		return nil
	}
	return r.prepare()
}

// lifetime returns that of a receipt at a receiver which keeps those of keys for retention.
func (r *workRun) lifetime(retention time.Duration) time.Duration {
	if r.request != "" {
		return retention
	}
	return max(r.trail.Lifetime(), calltrail.Lifetime(retention))
}

// Stamp implements turn.Cause.
func (r *workRun) Stamp(ctx context.Context, to turn.Address, query any, deadline time.Time) (turn.Ticket, error) {
	found, ok := placers.Load(banyan.NodeOf(ctx))
	if !ok || r.done.Load() || ofPlace(query) {
		return nil, nil
	}
	p := found.(*Placer)
	if readOnly, _ := markersOf(query); readOnly || !p.mayBePlaced(to) {
		return nil, nil
	}
	who, err := p.identify(ctx, to, deadline)
	if err != nil || who.Name == "" {
		return nil, err
	}
	t, err := r.ticket(ctx, who, defaultRetention, query, deadline)
	recordTicket(ctx, t)
	return t, err
}

// ticket returns the ticket of a call that is not read-only.
func (r *workRun) ticket(ctx context.Context, to callee, retention time.Duration, query any, deadline time.Time) (turn.Ticket, error) {
	_, idempotent := markersOf(query)
	message, content := seriesName(query), reflect.Value{}
	add, addsJob := query.(addJob)
	switch {
	case addsJob && add.Name != "": // the name identifies the job, whatever its argument is
		content = reflect.ValueOf(add.Name)
	case to.Receipts:
		content = placehook.ComparedValue(ctx, query)
	}
	n, err := r.derive(to.Name, message, content, to.Receipts, deadline)
	if err != nil {
		return nil, err
	}
	n.ttl = max(r.lifetime(retention), time.Until(deadline)+clockSkew)
	n.distinct = addsJob && r.request == ""
	if !to.Receipts { // it runs in each attempt, but its own calls take effect once
		r.builtOn(to.Name)
		return &ticket{stamp: n.causeOnlyStamp(idempotent)}, nil
	}
	t, err := n.ticket(ctx, to.Name, nil)
	if err != nil {
		return nil, err
	}
	if t.late && idempotent { // a repeat does no harm, unless its handler calls
		t.journal = nil
	}
	t.idempotent, t.resends = idempotent, true
	return t, nil
}

// seriesName returns what the calls of one series have in common, besides their receiver.
func seriesName(query any) string {
	name := messageName(reflect.TypeOf(query))
	if add, addsJob := query.(addJob); addsJob && add.Name != "" {
		name += fmt.Sprintf(" %q %q", add.Job, add.Name)
	}
	if _, idempotent := markersOf(query); idempotent {
		name += " idempotent"
	}
	return name
}

func (n *nestedCall) causeOnlyStamp(idempotent bool) stamp {
	s := n.stamp
	s.causeOnly, s.idempotent = true, idempotent
	return s
}

// derive implements rerunner.
func (r *workRun) derive(to, message string, content reflect.Value, writes bool, deadline time.Time) (*nestedCall, error) {
	if err := r.ready(); err != nil {
		return nil, err
	}
	n := newNestedCall(to, content, writes)
	n.run, n.ttl = r, max(r.lifetime(defaultRetention), time.Until(deadline)+clockSkew)
	n.fingerprint = n.within(r.request)

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.numbers.series) >= maxPositions {
		return nil, Permanent(fmt.Errorf("%w: one attempt can call %d entities: divide them among several jobs", ErrStateTooLarge, maxPositions))
	}
	if err := r.numbers.begin(n, digestOf(r.sends, to, message)); err != nil {
		return nil, err
	}
	n.origin = digestOf(r.root, strconv.FormatUint(r.trail.Epoch(), 10), to, message, strconv.Itoa(n.number))
	n.instance = r.instance
	if r.request != "" {
		n.stableID = n.id
	} else {
		n.work = digestOf(r.id)
	}
	if n.retaken { // it polls, so this run knows the stored outcome
		n.reopen = !r.trail.Keeps(n.contentID())
	} else {
		n.reopen = r.trail.Reopens(n.contentID())
	}
	n.probe = !n.reopen
	return n, nil
}

// contentID identifies a call regardless of the order of its series.
func (n *nestedCall) contentID() string { return n.prefix + n.contentPosition() }

// callEnded is the run's part of nestedCall.end.
func (r *workRun) callEnded(n *nestedCall, end callEnd) {
	r.trail.OfRound(digestOf(n.to, n.receiptID()))
	r.mu.Lock()
	defer r.mu.Unlock()
	answered := r.numbers.end(n, end)
	switch {
	case answered && end.err != nil:
		r.refusals = append(r.refusals, refusedCall{n.contentID(), end.err})
		if end.mayHaveChanged() {
			r.trail.Use()
		}
	case answered && end.unchanged:
		n.vacate(reflect.Value{})
		r.noteUnchanged(n)
	case end.mayHaveChanged():
		r.build(n.to)
		if answered {
			r.noteSent(n.prefix, n.fingerprint)
		}
	}
}

// noteSent adds a message that has taken effect to the log of the work.
func (r *workRun) noteSent(series string, f fingerprint) {
	if r.log == nil {
		return
	}
	var paths []byte
	for rest := parseDetail(f.detail).columns; rest != ""; rest = rest[columnSize:] {
		paths = append(paths, rest[:pathSize]...)
	}
	r.log.Sent(series, string(paths), f.digest)
}

// noteUnchanged is called with mu held.
func (r *workRun) noteUnchanged(n *nestedCall) {
	if n.retaken && n.series.listed[n.digest] {
		return
	}
	if r.unchanged == nil {
		r.unchanged = map[string][]*nestedCall{}
	}
	if n.series.listed == nil {
		n.series.listed = map[string]bool{}
	}
	n.series.listed[n.digest] = true
	n.message = reflect.Value{} // it may be large
	r.unchanged[n.to] = append(r.unchanged[n.to], n)
}

// builtOn is called when the run may have an effect on a receiver.
func (r *workRun) builtOn(to string) {
	if r.batch || r.ready() != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.build(to)
}

// build is builtOn with mu held.
func (r *workRun) build(to string) {
	r.trail.Use()
	for _, refused := range r.refusals {
		r.trail.Keep(refused.id)
	}
	r.builtUpon, r.refusals = append(r.builtUpon, r.refusals...), nil
	for _, n := range r.unchanged[to] {
		r.trail.Keep(n.contentID())
		if n.series.vacant[n.digest].number == n.number { // an equal message is now another call
			delete(n.series.vacant, n.digest)
		}
		delete(n.series.listed, n.digest)
	}
	delete(r.unchanged, to)
}

// end is called with the result of the work's function, before its trail is closed.
func (r *workRun) end(ctx context.Context, err error) {
	_, continues := continuationOf(err)
	if err == nil || continues {
		r.checkRestart(ctx)
		r.done.Store(err == nil)
	}
	if continues {
		r.trail.EndRound()
	} else if err != nil {
		r.failed(err)
	}
}

// failed decides which calls without an effect the next run makes again.
func (r *workRun) failed(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := classify(err)
	concluded := v.Class == failure.Refusal || v.Throttled
	_ = guard.Call(func() { // an error may be of a type that cannot be a key
		reported := countCauses(err)
		met := map[error]int{}
		for _, refused := range append(r.builtUpon, r.refusals...) {
			met[refused.err]++
			concluded = concluded || reported[refused.err] > 0
		}
		// Work that tries many calls, and reports those that were refused, has not built on them. Two refusals may be
		// the same value, so all of them must be reported.
		for _, refused := range r.builtUpon {
			if reported[refused.err] >= met[refused.err] {
				r.trail.Release(refused.id)
			}
		}
	})
	if concluded {
		r.trail.Concluded()
	}
}

// countCauses returns how often each error is in the tree of err.
func countCauses(err error) map[error]int {
	const limit = 1 << 16 // an error may wrap itself
	counts := map[error]int{}
	for queue, seen := []error{err}, 0; len(queue) > 0 && seen < limit; seen++ {
		next := queue[0]
		queue = append(queue[1:], failure.Wrapped(next)...)
		if reflect.ValueOf(next).Comparable() {
			counts[next]++
		}
	}
	return counts
}

var errResumed = errors.New("its retry did not start from the top, so new messages may have been taken for repeats: " +
	"return place.Continue after progress, or name each message with place.Once")

// checkRestart reports work that has succeeded, but has not sent what its earlier attempts did.
func (r *workRun) checkRestart(ctx context.Context) {
	if !r.log.Resumed() {
		return
	}
	node := banyan.NodeOf(ctx)
	logqueue.Of(node).Error("retry did not start from the top, and messages may be lost", "work", r.name, "id", r.id,
		"remedy", "return place.Continue after progress, or name each message with place.Once")
	if strict := nodelocal.Get[turn.Strict](node); strict != nil {
		strict(fmt.Errorf("place: %s: %w", cmp.Or(r.name, r.id), errResumed))
	}
}
