// SPDX-License-Identifier: Apache-2.0

package place

import (
	"reflect"
	"strconv"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/turn"
)

// This file decides how the next run of some work repeats a call that has changed nothing:
//
//	after the call, the run has    the repeat
//	had no effect                  is made again
//	had an effect elsewhere        is a probe, so a declined charge stays declined; a refusal is replayed
//	changed the same receiver      is replayed, so the run does not see its own change
//
// If a run was cut off, nobody knows what it has built on, and all is replayed. After NotNow, a probe takes the place
// of a replay, because the work may be waiting for another reply.

// outcomes has the calls of a run that have changed nothing. workRun.mu guards it.
type outcomes struct {
	receivers map[string]*receiverOutcomes
	// open has those on which nothing has been built yet, and builtUpon the refusals among the others.
	open, builtUpon []unchangedCall
	readsSize       int // of all receiverOutcomes.reads
}

type unchangedCall struct {
	id      string
	refusal error // nil for a reply
}

// receiverOutcomes is what a run has read from a receiver since it last changed that.
type receiverOutcomes struct {
	changes int // how often it has
	calls   []*nestedCall
	// reads has the outcomes of read-only calls by their ids. They leave no receipts, so the trail gets them before the
	// next change. remembered has the ids of those that it has got, until the change is certain.
	reads      map[string][]byte
	remembered []string
}

func (o *outcomes) at(to string) *receiverOutcomes {
	if o.receivers[to] == nil {
		if o.receivers == nil {
			o.receivers = map[string]*receiverOutcomes{}
		}
		o.receivers[to] = &receiverOutcomes{}
	}
	return o.receivers[to]
}

// noteUnchanged is called with mu held.
func (r *workRun) noteUnchanged(n *nestedCall, refusal error) {
	if at := r.receivers[n.to]; at != nil {
		for _, id := range at.remembered {
			r.trail.Forget(id)
		}
		at.remembered = nil
	}
	if refusal != nil {
		r.open = append(r.open, unchangedCall{n.contentID(), refusal})
		return
	}
	listed := n.vacated
	n.vacate(vacancy{unchanged: true})
	if listed {
		return
	}
	n.message = reflect.Value{} // it may be large
	r.open = append(r.open, unchangedCall{id: n.contentID()})
	r.at(n.to).calls = append(r.at(n.to).calls, n)
}

// mayChange is called before the run sends something to a receiver, and before its trail follows that. With mu held.
func (r *workRun) mayChange(to string) {
	at := r.receivers[to]
	if at == nil || len(at.remembered) == len(at.reads) {
		return
	}
	at.remembered = nil
	for id, outcome := range at.reads {
		r.trail.Remember(id, outcome)
		at.remembered = append(at.remembered, id)
	}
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
	for _, call := range r.open {
		r.trail.Keep(call.id, calltrail.Probe)
		if call.refusal != nil {
			r.builtUpon = append(r.builtUpon, call)
		}
	}
	r.open = nil
	if r.receivers[to] == nil && r.log == nil {
		return
	}
	r.mayChange(to)
	at := r.at(to)
	for _, n := range at.calls {
		r.trail.Keep(n.contentID(), calltrail.Replay)
		n.occupy() // an equal message is now another call
	}
	for _, outcome := range at.reads {
		r.readsSize -= len(outcome)
	}
	*at = receiverOutcomes{changes: at.changes + 1}
}

// readJournal is the turn.Journal of a read-only call of a job or a step.
type readJournal struct {
	r      *workRun
	to, id string
}

func (r *workRun) journalOfRead(to string, query reflect.Value) readJournal {
	changes := 0
	r.mu.Lock()
	if at := r.receivers[to]; at != nil {
		changes = at.changes
	}
	r.mu.Unlock()
	return readJournal{r, to, digestOf(r.sends, to, strconv.Itoa(changes), messageName(query.Type()), contentOf(query))}
}

// Replay implements turn.Journal.
func (j readJournal) Replay(reply turn.ReplyPointer) (done bool, _ error) {
	outcome := j.r.trail.Read(j.id)
	if outcome == nil {
		return false, nil
	}
	return true, banyan.Nested(decodeOutcome(outcome, reply))
}

// Record implements turn.Journal. A run that reads more than a trail can hold starts again with the latest.
func (j readJournal) Record(reply turn.ReplyPointer, err error) {
	if _, ofRuntime := err.(*banyan.OpError); ofRuntime {
		return
	}
	outcome := encodeOutcome(reply, err)
	if outcome[0] != outcomeValue && outcome[0] != outcomeError || len(outcome) > calltrail.MaxReadsSize {
		return
	}
	r := j.r
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.readsSize+len(outcome) > maxHeldReads {
		for _, at := range r.receivers {
			at.reads, at.remembered = nil, nil
		}
		r.readsSize = 0
	}
	at := r.at(j.to)
	if at.reads == nil {
		at.reads = map[string][]byte{}
	}
	r.readsSize += len(outcome) - len(at.reads[j.id])
	at.reads[j.id] = outcome
}

const maxHeldReads = 16 << 20

// failed is called with the error of a run.
func (r *workRun) failed(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := classify(err)
	concluded := v.Class == failure.Refusal || v.Throttled
	var released []unchangedCall
	_ = guard.Call(func() { // an error may be of a type that cannot be a key
		reported, met := countCauses(err), map[error]int{}
		for _, calls := range [][]unchangedCall{r.builtUpon, r.open} {
			for _, call := range calls {
				met[call.refusal]++
				concluded = concluded || reported[call.refusal] > 0
			}
		}
		// Work that tries many calls, and reports those that were refused, has not built on them. Two refusals may be
		// the same value, so all of them must be reported.
		for _, call := range r.builtUpon {
			if reported[call.refusal] >= met[call.refusal] {
				released = append(released, call)
			}
		}
	})
	for _, call := range released {
		r.trail.Release(call.id)
		r.trail.Ask(call.id, calltrail.Reopen)
	}
	for _, call := range r.open {
		switch {
		case !concluded:
		case r.request != "" && call.refusal == nil: // another node may finish the request before this one sees it again
			r.trail.Ask(call.id, calltrail.Probe)
		default:
			r.trail.Ask(call.id, calltrail.Reopen)
		}
	}
	if v.Throttled && setbackOf(err).NotNow {
		r.trail.Wait()
	}
}

// countCauses returns how often each error is in the tree of err.
func countCauses(err error) map[error]int {
	const limit = 1 << 16 // an error may wrap itself
	counts := map[error]int{}
	for queue, seen := []error{err}, 0; len(queue) > 0 && seen < limit; seen++ {
		next := queue[0]
		queue = append(queue[1:], failure.Wrapped(next)...)
		if next != nil && reflect.ValueOf(next).Comparable() {
			counts[next]++
		}
	}
	return counts
}
