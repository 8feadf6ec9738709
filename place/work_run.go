// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/addlog"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/premise"
	"github.com/banyan-go/banyan/place/internal/store"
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

	repeat store.Repeat // the mark of a job: see post_repeat.go

	added positions // see identifyDetached
	sent  positions // see sentRows
	// done says that the work has succeeded and is not run again. Goroutines that outlive it make ordinary calls.
	done atomic.Bool

	// premises is nil until the run has read or called something.
	premises atomic.Pointer[premise.Run]
	// premiseScope is that of a request, which needs it before it has a workID.
	premiseScope string
	// beforeRead may be nil. It returns what else identifies a read, or refuses it.
	beforeRead func(context.Context) (string, error)
	consumer   consumerMark // "" unless it is a log entry
	// probes says that another run may be under way, so a call without an effect must again have none.
	probes bool
	// safe says that it is a request with a method like GET, whose reads are always fresh.
	safe bool

	mu      sync.Mutex // taken before those of trail and log
	numbers callNumbers
	// vacated has the calls whose positions an equal message may take, until the run has an effect.
	vacated []*nestedCall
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
	readOnly, _ := markersOf(query)
	if !p.mayBePlaced(to) {
		return nil, nil
	}
	who, err := p.identify(ctx, to, deadline)
	if err != nil || who.Name == "" {
		return nil, err
	}
	switch {
	case readOnly && r.id != "":
		return r.readTicket(ctx, who, query, deadline)
	case readOnly && who.Receipts:
		return readJournal{ctx, who.Name, placehook.ComparedValue(ctx, query)}, nil
	case readOnly:
		return nil, nil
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
	n.declaredIdempotent = idempotent
	n.distinct = addsJob && r.request == ""
	if !to.Receipts { // it runs in each attempt, but its own calls take effect once
		return &ticket{stamp: n.causeOnlyStamp(idempotent)}, noteOwnEffect(ctx, to.Name)
	}
	if err := r.chooseRepeat(ctx, n); err != nil {
		n.end(callEnd{err: banyan.ErrNotDelivered})
		return nil, err
	}
	t, err := n.ticket(ctx, to.Name, nil)
	if err != nil {
		return nil, err
	}
	if t.late && idempotent { // a repeat does no harm, unless its handler calls
		t.journal = nil
	}
	if r.option != nil && t.journal == nil && !addsJob {
		t.journal = unchangedJournal{readJournal{ctx, to.Name, content}, t}
	}
	t.idempotent, t.resends = idempotent, true
	return t, nil
}

// chooseRepeat tells the receiver of a call what to do if an earlier run has made it without an effect.
func (r *workRun) chooseRepeat(ctx context.Context, n *nestedCall) error {
	premises := r.beginPremises(ctx)
	switch {
	case premises == nil:
		n.reopen = true
		return nil
	case r.probes && !n.vacated:
		n.probe = true
		return nil
	}
	repeat, err := premises.Repeat(ctx, n.to, n.sendID())
	n.reopen, n.probe = repeat == premise.Reopen, repeat == premise.Probe
	return err
}

// beginPremises returns nil for a safe request, and on a node without a placer, whose work has no receipts either.
func (r *workRun) beginPremises(ctx context.Context) *premise.Run {
	if premises := r.premises.Load(); premises != nil || r.safe {
		return premises
	}
	found, ok := placers.Load(banyan.NodeOf(ctx))
	if !ok {
		return nil
	}
	rows := premiseRows{p: found.(*Placer), scope: r.premiseScope, consumer: r.consumer}
	rows.ttl, rows.keepsExpiry = rows.p.longestRetention, r.option != nil
	first := false
	if r.option == nil {
		rows.scope, first = r.sends, r.trail.IsFirst()
		rows.ttl = r.lifetime(rows.ttl)
	}
	r.premises.CompareAndSwap(nil, premise.Begin(rows, first, unknownOutcome))
	return r.premises.Load()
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

// readTicket returns the ticket of a read-only call of a job, a step or an entry. It leaves no receipt, and gives an
// identity to what its handler sends. Nobody reports whether that has had an effect, so each round has other ids.
func (r *workRun) readTicket(ctx context.Context, to callee, query any, deadline time.Time) (turn.Ticket, error) {
	message := messageName(reflect.TypeOf(query)) + " read " + strconv.FormatUint(r.trail.Round(), 10)
	n, err := r.derive(to.Name, message, reflect.Value{}, false, deadline)
	if err != nil {
		return nil, err
	}
	_, idempotent := markersOf(query)
	t := &ticket{stamp: n.causeOnlyStamp(idempotent), resends: to.Receipts && to.Transactional}
	if to.Receipts {
		t.journal = readJournal{ctx, to.Name, placehook.ComparedValue(ctx, query)}
	}
	return t, nil
}

func (n *nestedCall) causeOnlyStamp(idempotent bool) stamp {
	s := n.stamp
	s.causeOnly, s.idempotent, s.probe = true, idempotent, true
	return s
}

// derive implements rerunner.
func (r *workRun) derive(to, message string, content reflect.Value, writes bool, deadline time.Time) (*nestedCall, error) {
	if err := r.ready(); err != nil {
		return nil, err
	}
	n := newNestedCall(to, content, writes)
	if content.IsValid() {
		n.fingerprint = fingerprintOf(content)
	}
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
	n.instance, n.first = r.instance, r.trail.IsFirst()
	if r.request != "" {
		n.stableID = n.id
	} else {
		n.work = digestOf(r.id)
	}
	return n, nil
}

// callEnded is the run's part of nestedCall.end.
func (r *workRun) callEnded(n *nestedCall, end callEnd) {
	r.trail.OfRound(digestOf(n.to, n.receiptID()))
	r.mu.Lock()
	answered := r.numbers.end(n, end)
	if answered && end.err == nil && end.unchanged {
		n.vacate(vacancy{unchanged: true})
		if !n.vacated {
			r.vacated = append(r.vacated, n)
		}
		n.message = reflect.Value{} // it may be large
	}
	r.mu.Unlock()
	if end.mayHaveChanged() {
		r.builtOn(n.to, n.sendID())
	}
	premises := r.premises.Load()
	switch {
	case !answered:
	case end.err == nil && !end.unchanged:
		r.noteSent(n.prefix, n.fingerprint, n.declaredIdempotent)
	case premises != nil:
		premises.Unchanged(n.to, n.sendID())
	}
}

// builtOn is called when a send may have had an effect. A message that equals an earlier one is then another call.
func (r *workRun) builtOn(to, send string) {
	if r.batch || r.ready() != nil {
		return
	}
	r.trail.Use()
	if premises := r.premises.Load(); premises != nil && !premises.Changed(to, send) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.vacated {
		n.occupy()
	}
	r.vacated = nil
}

// noteSent adds a message that has taken effect to the log of the work. declared is as in addlog.Message.
func (r *workRun) noteSent(series string, f fingerprint, declared bool) {
	if r.log == nil {
		return
	}
	var paths []byte
	for rest := parseDetail(f.detail).columns; rest != ""; rest = rest[columnSize:] {
		paths = append(paths, rest[:pathSize]...)
	}
	r.log.Sent(addlog.Message{Series: series, Digest: f.digest, Shape: string(paths), Declared: declared})
}

// end is called with the result of the work's function, before its trail is closed. It returns the error to report.
func (r *workRun) end(ctx context.Context, err error) error {
	_, continues := continuationOf(err)
	if (err == nil || continues) && r.log.Resumed() {
		err, continues = r.refuseResumed(ctx), false
	}
	if continues {
		r.trail.EndRound()
	}
	if err == nil {
		r.done.Store(true)
		return nil
	}
	premises := r.premises.Load()
	releasePremises(ctx, premises)
	if continues || premises == nil || premises.Replayed() == "" || !setbackOf(err).NotNow {
		return err
	}
	return fmt.Errorf("%w (this work has read %s and then changed it, so each retry gets that first reply: to wait for "+
		"another, read after the change)", err, premises.Replayed())
}

// refuseResumed returns the error of work that has succeeded, but has lost messages on the way.
func (r *workRun) refuseResumed(ctx context.Context) error {
	err := addlog.ResumedError{}
	if strict := nodelocal.Get[turn.Strict](banyan.NodeOf(ctx)); strict != nil {
		strict(fmt.Errorf("place: %s: %w", cmp.Or(r.name, r.id), err))
	}
	return Permanent(err)
}
