// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/sysmon"
)

// history is everything that the program, the clients and the operator have seen. The oracles read nothing else.
// It is guarded by the mu of its world. Times count from the first step.
type history struct {
	executions []*execution // the id is the index plus one
	byToken    map[token][]*execution
	effects    []*effect
	// charges has the idempotency keys under which the provider was charged for each token.
	charges     map[token][]providerCharge
	chargedKeys map[string]token
	lastPayout  Duration
	occurrences map[token]*occurrence
	memberships map[string]membership // by key

	reads    []read
	probes   []probe
	consumed []entry            // without repeats, in the order of their first delivery
	cursors  map[entryID]string // of the consumed entries
	followed map[string][]entry // by key, with the edits
	gaps     []gap
	// entryTokens has the entries that the consumer has begun with.
	entryTokens       map[entryAddress]token
	consumedRevisions revisions
	watched           map[string]view // by address: the last one
	// continued has the times at which the function of a workflow has been called, by its token.
	continued map[token][]Duration
	// denied has the steps that the operator has tried to settle as not done, and the time that this took.
	denied map[token]*period
	// settlements has the times at which the operator has tried to settle a step.
	settlements []Duration
	// results has what each step or call has last returned to its workflow function.
	results map[token]stepResult
	// rivalResults has the executions whose result a function has seen before another one, during a fault. Two nodes
	// may then run the function at once, and the later result need not be the stored one.
	rivalResults map[int]bool
	// received has the signal that each await has returned.
	received map[token]token
	// firstDue has the earliest time from which the deadline of a job or a step can count.
	firstDue       map[*Op]Duration
	tillPayments   map[string][]string // that were acknowledged or posted, by key
	failureReports []*failureReport

	// faults are the times of injected faults, operations those of commands, and noises those in which a program stalls
	// or crashes a process.
	faults, operations, noises []*period
	restores                   []*restore
	deaths                     []Duration
	deadLetters                map[string]deadLetter // by id and time of failure
	edited                     map[string]bool       // addresses whose state the operator has set
	pauses                     []period              // of job types, or with "" of all work
	restoredPaused             bool                  // the cluster was restored with its work paused, and has not been resumed
	acceptances                []period              // of the timeouts after a restore, if they have succeeded
	retries                    int                   // of runs
	deletedBuiltins            []string              // the kinds

	errorLogs []logRecord
	alarms    []alarm

	violations []Violation    // those that need no analysis
	reported   map[string]int // by their symptom and facts
}

func newHistory() history {
	return history{
		byToken:           map[token][]*execution{},
		charges:           map[token][]providerCharge{},
		followed:          map[string][]entry{},
		entryTokens:       map[entryAddress]token{},
		consumedRevisions: revisions{},
		watched:           map[string]view{},
		continued:         map[token][]Duration{},
		denied:            map[token]*period{},
		results:           map[token]stepResult{},
		rivalResults:      map[int]bool{},
		received:          map[token]token{},
		firstDue:          map[*Op]Duration{},
		tillPayments:      map[string][]string{},
		occurrences:       map[token]*occurrence{},
		memberships:       map[string]membership{},
		deadLetters:       map[string]deadLetter{},
		reported:          map[string]int{},
		edited:            map[string]bool{},
		chargedKeys:       map[string]token{},
		cursors:           map[entryID]string{},
	}
}

// period is a span of time. Its end is never while it lasts.
type period struct {
	from, to Duration
	what     string
}

func (p period) overlaps(from, to Duration) bool { return p.from <= to && from <= p.to }

func (p period) String() string {
	if p.to == never {
		return fmt.Sprintf("since %v", p.from)
	}
	return fmt.Sprintf("from %v to %v", p.from, p.to)
}

// role is the kind of code that an execution runs.
type role string

const (
	turnRole  role = "turn"
	jobRole   role = "job"
	stepRole  role = "step"
	entryRole role = "consumer"
)

// execution is one run of the code for a token: a turn, an attempt at a job or a step, or the consumer with an entry.
type execution struct {
	id      int
	role    role
	token   token
	op      *Op
	node    *node
	from    int // the execution with which its message has committed, or 0
	outcome Outcome
	period  period
	// err is what it has returned, and canceled says that its context ended it before its timeout.
	err      error
	canceled bool
	orphaned bool // its node was gone when it returned
	charged  bool // it has reached the provider
	attempt  int  // as Banyan counts
	sentAll  bool // a job or a step has performed its whole body
	// canceledBeforeDeath means that Banyan canceled it while its node was alive, so it need not count that death.
	canceledBeforeDeath bool
	// contextEnded means that the context of a job, a step or the consumer was done when it returned.
	contextEnded bool
	deadline     Duration // of the context of a job or a step
	newID        string   // the first result of place.NewID in a job or a step, or ""
	meaning               // of err
	// spared means that it was to kill a node that was stopping, and has failed in the ordinary way instead.
	spared bool

	// These are set for a turn.
	process string
	// changes is false for a turn that leaves its state alone. It is then in no chain, and has no previous.
	changes  bool
	previous int
	view     view // of the state after it
	deletes  bool
	cause    string // its TurnID
	// confirmed is when the first evidence of its commit arrived, or never. evidence says what that was.
	confirmed Duration
	evidence  string
	recorded  bool           // its job has run
	report    *failureReport // nil unless it handles the message of OnFailure
}

func (e *execution) String() string {
	w := words{fmt.Sprintf("%s %d of %s", e.role, e.id, e.token)}
	w.addIf(e.process != "", "in %s", e.process)
	return fmt.Sprintf("%s on node %d at %v", strings.Join(w, " "), e.node.number, e.period.from)
}

func (e *execution) succeeded() bool { return e.period.to != never && e.err == nil }

// failed reports whether the execution counts against its work. One that was postponed or cut short does not.
func (e *execution) failed() bool {
	if e.waits() {
		return false
	}
	if e.outcome == Success {
		return e.err != nil && !e.canceled && !e.orphaned
	}
	return e.outcome != Postpone
}

// effect is one attempt to cause a token.
type effect struct {
	id    int // its index plus one; 0 for an operator's
	op    *Op
	token token
	to    string
	by    *execution // nil for a client
	// bound says that it commits with its turn. Otherwise it is durable once it has succeeded.
	bound  bool
	period period
	// lastRun is when the function of its transaction was last called, or 0. A delay counts from then.
	lastRun Duration
	err     error
	reply   Reply
	entry   entryAddress // that it has added with the flag Located, or edited; zero if there is none
}

func (e *effect) String() string {
	by := "a client"
	if e.by != nil {
		by = e.by.String()
	}
	return fmt.Sprintf("%s %s at %v by %s", e.op.Do, e.token, e.period.from, by)
}

func (e *effect) succeeded() bool { return e.period.to != never && e.err == nil }

type providerCharge struct {
	key string
	at  Duration
}

// read is a state as Peek has returned it.
type read struct {
	process string
	view    view
	period  period
}

// probe is a write to a key that no program uses.
type probe struct {
	key    string
	period period
	fence  uint64 // it changes when the shard moves
	err    error
}

// restore is a restore of all accounts, or of the cluster. What happened in lost may be undone by it.
type restore struct {
	cluster bool
	lost    period // from the start of the backup to the end of the restore
	// The keys are written from restoring to restored.
	restoring, restored Duration
	failed              []string // the keys for which it has reported an error
}

type deadLetter struct {
	token              token
	name, err          string
	failed             Duration // by the clock of a node
	listed             Duration // when an operator first saw it
	treated            Duration // when one last tried to retry or discard it
	retried, discarded bool
}

type logRecord struct {
	at            Duration
	message, text string
}

type alarm struct {
	since, seen Duration
	kind        sysmon.Kind
	text        string
}

// execution returns the execution with an id, or nil.
func (h *history) execution(id int) *execution {
	if id < 1 || id > len(h.executions) {
		return nil
	}
	return h.executions[id-1]
}

// recovery is how long after a fault or an operation its consequences may last.
const recovery = 20 * second

func touches(list []*period, from, to Duration) bool {
	return slices.ContainsFunc(list, func(p *period) bool { return p.overlaps(from-recovery, to) })
}

// unharmed reports whether no fault can have affected a span of time. The operator may have been at work.
func (h *history) unharmed(from, to Duration) bool { return !touches(h.faults, from, to) }

// calm reports whether neither a fault nor a program's own trouble can have affected a span of time.
func (h *history) calm(from, to Duration) bool {
	return h.unharmed(from, to) && !touches(h.noises, from, to)
}

// idle reports whether no fault and no operation can have affected a span of time.
func (h *history) idle(from, to Duration) bool {
	return h.unharmed(from, to) && !touches(h.operations, from, to)
}

// undone reports whether a restore may have undone what happened to a process in a span of time.
func (h *history) undone(process string, from, to Duration) bool {
	return slices.ContainsFunc(h.restores, func(r *restore) bool {
		return r.lost.overlaps(from, to) && (r.cluster || declarationOf(process) == account)
	})
}

func (h *history) restoredCluster() bool {
	return slices.ContainsFunc(h.restores, func(r *restore) bool { return r.cluster })
}

// lettersOf returns the dead letters that the operator has seen for a token.
func (h *history) lettersOf(t token) (list []deadLetter) {
	for _, l := range h.deadLetters {
		if l.token == t {
			list = append(list, l)
		}
	}
	return list
}

func (h *history) discarded(t token) bool {
	return slices.ContainsFunc(h.lettersOf(t), func(l deadLetter) bool { return l.discarded })
}
