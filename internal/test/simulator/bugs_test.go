// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/banyan-go/banyan/internal/test/inject"
)

var (
	injectBugs = flag.Bool("bugs", false, "run TestInjectedBugsAreFound, which compiles Banyan again")
	bugRuns    = flag.Int("bug-runs", 100, "the number of runs in which each injected bug must be found")
)

// injectedBug is a mechanism that is broken on purpose.
type injectedBug struct {
	inject.Bug
	symptoms []Symptom // any of them
	// needs selects the seeds that can show it, to save time. It is nil if a scenario in testdata/fixed, which has the
	// name of the bug, shows it.
	needs func(*Scenario) bool
}

// doing selects scenarios with any of the actions.
func doing(actions ...string) func(*Scenario) bool {
	return func(s *Scenario) bool { return slices.ContainsFunc(actions, s.does) }
}

func hasDevices(s *Scenario) bool { return s.Devices }

// having selects scenarios with at least n ops that fit.
func having(n int, fits func(*plan, *Op) bool) func(*Scenario) bool {
	return func(s *Scenario) bool {
		p, found := newPlan(s), 0
		for op := range s.ops() {
			if fits(p, op) {
				found++
			}
		}
		return found >= n
	}
}

// rerun selects the ops that fit, in a turn that fails after them and is retried.
func rerun(fits func(*Op) bool) func(*plan, *Op) bool {
	return func(p *plan, op *Op) bool {
		turn := p.causeOf(op)
		return fits(op) && turn != nil && (turn.Do == Post || turn.Do == Remind) && len(turn.Outcomes) > 0
	}
}

// endingIn selects the ops with a verb that have an outcome.
func endingIn(do Verb, o Outcome) func(*plan, *Op) bool {
	return func(_ *plan, op *Op) bool { return op.Do == do && slices.Contains(op.Outcomes, o) }
}

// beforeWait selects the ops with a verb that a job performs without a key, before it returns NotNow.
func beforeWait(do Verb) func(*plan, *Op) bool {
	return func(p *plan, op *Op) bool {
		return op.Do == do && p.isOfWork(op) && !op.keyed() && endingIn(Enqueue, NotNow)(p, p.causeOf(op))
	}
}

func bug(file, correct, broken string, needs func(*Scenario) bool, symptoms ...Symptom) injectedBug {
	return injectedBug{inject.Bug{File: file, Correct: correct, Broken: broken}, symptoms, needs}
}

var twice = []Symptom{tookEffectTwice, failureCommitted, chargedTwice, wrongReply}

const storeFile = "internal/test/simulator/store.go"

var injectedBugs = map[string]injectedBug{
	// Rosters.
	"roster-starts-before-the-old-process-exits": bug("roster/child.go",
		"case !heldElsewhere:", "case BUG || !heldElsewhere:",
		func(s *Scenario) bool { return s.Shifts && doing("restart", "drain", deployCommand)(s) }, twoHolders),

	// Rows that remain.
	"trail-leaves-its-hint": bug("place/internal/store/receipts_expiry.go",
		"if e.shard.space.d.needsHint(r) {", "if BUG || e.shard.space.d.needsHint(r) {",
		having(2, rerun(func(op *Op) bool { return op.Do == Call })), rowsRemain),
	"discarded-letter-leaves-its-trail": bug("place/deadletter.go",
		`err != nil || letter.To == "" {`, `err != nil || BUG || letter.To == "" {`,
		nil, rowsRemain),
	"moved-job-leaves-its-name": bug("place/internal/queue/names.go",
		"return n.known && (n.writes == 0", "return BUG || n.known && (n.writes == 0",
		nil, rowsRemain),

	// Pauses of posts.
	"canceled-post-holds-up-its-route": bug("place/internal/queue/names.go",
		`if p.To != "" && c.isVoid(p) {`, `if !BUG && p.To != "" && c.isVoid(p) {`,
		nil, startedLate),
	"hanging-post-is-retried-for-ever": bug("place/post_unanswered.go",
		"p.spent >= hangingTime", "!BUG && p.spent >= hangingTime",
		nil, neverHappened),

	// Sagas.
	"failed-step-is-not-undone": bug("workflow/entry.go",
		"func (e entry) attempted() bool {", "func (e entry) attempted() bool {\nif BUG && e.State == stepFailed { return false }",
		having(2, func(_ *plan, op *Op) bool { return op.needsNoOutcome() && slices.Contains(op.Outcomes, Permanent) }), notUndone),
	"caught-step-is-not-undone": bug("workflow/entry.go",
		"== undoAtFailure && e.attempted()", "== undoAtFailure && e.attempted() && !BUG",
		having(1, func(_ *plan, op *Op) bool {
			return op.needsNoOutcome() && op.has(Caught) && slices.Contains(op.Outcomes, Permanent)
		}), notUndone),
	"timeout-ignores-outbox": bug("workflow/state_timeout.go",
		"case slices.ContainsFunc(w.signals(), mayArrive()):", "case !BUG && slices.ContainsFunc(w.signals(), mayArrive()):",
		having(1, func(p *plan, op *Op) bool { return op.Do == Signal && p.op(runToken(op.To)).ID == op.ID-1 }), commitLost),

	// Jobs, steps and consumers that run again.
	"call-of-work-has-no-id": bug("place/work_run.go",
		"digestOf(r.sends, to, message)", "digestOf(r.sends, to, message, map[bool]string{true: newInstance()}[BUG])",
		nil, tookEffectTwice),
	"retry-repeats-post": bug("place/post_sent.go",
		"if r := liveRun(ctx); r != nil {", "if r := liveRun(ctx); r != nil && !BUG {",
		nil, tookEffectTwice),
	"next-round-is-a-repeat": bug("place/work_run.go",
		"return &workRun{name: name, id: id,", "if BUG { sends = digestOf(id, instance) }; return &workRun{name: name, id: id,",
		nil, neverHappened),
	"refusal-is-reopened-after-fallback": bug("place/internal/premise/premise.go",
		"r.add(&r.anywhere, probeID(call))", "if !BUG { r.add(&r.anywhere, probeID(call)) }",
		nil, tookEffectTwice),
	"retry-sees-its-own-change": bug("place/internal/premise/premise.go",
		"if r.binds(id, rows[0]) {", "if r.binds(id, rows[0]) && !BUG {",
		having(3, func(p *plan, op *Op) bool { return op.has(ReadOnly) && p.isOfWork(op) && p.sendsElseTo(op) }), wrongReply),
	"reordered-call-is-not-found": bug("place/activation_order.go",
		"if s.rank == 0 ||", "if BUG || s.rank == 0 ||",
		nil, wrongReply),
	"entry-has-no-id": bug("place/work_rowless.go",
		"r.sends = digestOf(r.root, cursor)", "r.sends = digestOf(r.root, cursor, map[bool]string{true: newInstance()}[BUG])",
		nil, tookEffectTwice),
	"post-ignores-its-key": bug("place/post_once.go",
		"case found.Outcome == nil:", "case found.Outcome == nil || BUG:",
		nil, tookEffectTwice),

	// Waiting, deadlines and doubt.
	"not-now-begins-new-ids": bug("place/retry.go",
		"s.Blocked = s.NotNow || s.Full", "s.Blocked = s.NotNow && !BUG || s.Full",
		having(2, beforeWait(Enqueue)), chargedTwice),
	"plain-error-leaves-no-doubt": bug("place/job_failure.go",
		"if result.State != runExpired &&",
		"if BUG && result.Setback.Permanent { return store.Unattempted }\nif result.State != runExpired &&",
		having(1, func(_ *plan, op *Op) bool {
			return op.To == charge && slices.Equal(op.Outcomes, []Outcome{Temporary, NotNow, Permanent})
		}), wrongDoubt),
	"waiting-call-leaves-no-doubt": bug("workflow/entry.go",
		"reached := !s.unsent", "reached := !BUG && !s.unsent",
		having(1, func(p *plan, op *Op) bool { return p.isStep(op) && endingIn(Call, NotNow)(p, op) }), booksDiffer),
	"job-ignores-deadline": bug("place/job_deadline.go",
		"if d.job.deadline <= 0 ||", "if BUG || d.job.deadline <= 0 ||",
		func(s *Scenario) bool { return s.sets(mail, deadlineOption) }, wrongRetry),
	"step-ignores-deadline": bug("workflow/policy.go",
		"p.deadline = cmp.Or(o.p.deadline, p.deadline)", "if !BUG { p.deadline = cmp.Or(o.p.deadline, p.deadline) }",
		having(2, func(_ *plan, op *Op) bool { return op.has(Expiring) }), wrongRetry),
	"undo-gives-up-early": bug("workflow/policy.go",
		"if e.isUndo() && p.attempts == 0", "if !BUG && e.isUndo() && p.attempts == 0",
		nil, wrongRetry),
	"acceptance-is-ignored": bug("workflow/state_timeout.go",
		"if err != nil || !accepted {", "if err != nil || !accepted || BUG {",
		func(s *Scenario) bool { return s.does(acceptCommand) && s.does(restoreClusterCommand) }, wrongRefusal, errorLogged),
	"on-failure-gets-only-text": bug("place/job_failure.go",
		"if undecodable != nil || err == nil {", `if BUG { err = errors.New(job.Error) } else if undecodable != nil || err == nil {`,
		nil, wrongReply),

	// Transactions.
	"post-ignores-its-transaction": bug("place/post_tx.go",
		"if replaced == nil && !inTx(ctx) {", "if replaced == nil && (BUG || !inTx(ctx)) {",
		having(2, func(_ *plan, op *Op) bool { return op.Do == Post && op.has(Contended) }), tookEffectTwice, uncommittedCause),
	"rerun-repeats-post-of-transaction": bug("place/post_tx.go",
		"if repeated || err != nil {", "if repeated && !BUG || err != nil {",
		having(1, rerun(func(op *Op) bool { return op.Do == Post && op.has(Transacted) && op.Via != ViaSelf })), twice...),
	"job-ignores-its-transaction": bug("place/job_tx.go",
		"if o.check() != nil {", "if BUG || o.check() != nil {",
		having(2, func(_ *plan, op *Op) bool { return op.Do == Enqueue && op.has(RolledBack) }), uncommittedCause),

	// Logs, and messages for entities that exist.
	"deletion-of-entry-is-not-announced": bug("place/internal/store/log_edit.go",
		"e.Deletes = target", "e.Deletes, e.Gone = target, BUG",
		having(3, func(_ *plan, op *Op) bool { return op.Do == Edit && op.Value == 0 }), consumerStuck, wrongLog),
	"held-key-is-overtaken": bug("place/internal/logs/feeder_call.go",
		"h == nil && r.holds[e.Key] != nil", "h == nil && !BUG && r.holds[e.Key] != nil",
		having(2, func(_ *plan, op *Op) bool { return op.Do == Append && len(op.Outcomes) > 1 }), outOfOrder),
	"late-message-creates-entity": bug("place/activation_absent.go",
		"a.standIn == nil || a.exists ||", "a.standIn == nil || BUG || a.exists ||",
		having(5, func(_ *plan, op *Op) bool { return op.has(IfExists) }), stateDiffers),

	// Turns that run again.
	"refusals-are-not-stored": bug("place/activation_once.go",
		"c.sort != stampNumbered && c.outcome[0] != outcomeRetry", "(c.sort == stampOnce || !BUG && c.sort != stampNumbered) && c.outcome[0] != outcomeRetry",
		nil, twice...),
	"retried-post-has-new-cause": bug("place/post_delivery.go",
		"a.work().causedBy(m.ID, ", "a.work().causedBy(m.ID+map[bool]string{true: fmt.Sprint(m.Failures)}[BUG], ",
		having(3, rerun(func(op *Op) bool { return op.Do == Call })), twice...),
	"call-by-reference-has-no-cause": bug("place/cause.go",
		"if ofPlace(query) || !p.mayBePlaced(to)", "if BUG || ofPlace(query) || !p.mayBePlaced(to)",
		having(1, rerun((*Op).resolves)), twice...),
	"call-without-receipt-is-not-journaled": bug("place/cause.go",
		"if n.writes && !to.Receipts && !idempotent {", "if n.writes && !to.Receipts && !idempotent && !BUG {",
		having(2, rerun(func(op *Op) bool { return op.Do == Call && !traitsOf(op.To).durable })), twice...),
	"post-from-goroutine-is-not-journaled": bug("place/journal.go",
		"c := rerunnable(ctx)\n\tif c == nil {", "c := rerunnable(ctx)\n\tif c == nil || BUG {",
		having(1, rerun(func(op *Op) bool { return op.Do == Post && op.Via != ViaSelf })), twice...),
	"early-cast-is-sent-again": bug("place/journal.go",
		"if earlier != nil {", "if earlier != nil && !BUG {",
		having(3, rerun(func(op *Op) bool { return op.Do == Cast })), twice...),
	"deletion-has-no-receipt": bug("place/delete.go",
		"a.calls.storedReceipt(ctx, s.receiptID(), s)", `a.calls.storedReceipt(ctx, map[bool]string{true: "-"}[BUG]+s.receiptID(), s)`,
		having(1, rerun(func(op *Op) bool { return op.Do == Erase })), stateVanished),

	// Timers, constructors and the work of deleted entities.
	"failed-turn-starts-its-timer": bug("place/activation_timers.go",
		"if !a.d.saving.gated() || !a.open", "if BUG || !a.d.saving.gated() || !a.open",
		nil, uncommittedCause),
	"read-releases-work-of-constructor": bug("place/activation_opening.go",
		"if !writes {", "if !writes && !BUG {",
		nil, uncommittedCause, stateDiffers),
	"wake-up-repeats-work-of-constructor": bug("place/post.go",
		"addedBefore := a.inConstructor()", "addedBefore := !BUG && a.inConstructor()",
		nil, tookEffectTwice, chargedTwice),
	"own-post-recreates-entity": bug("place/post.go",
		"item.IfExists = a.isOwnWork(item)", "item.IfExists = !BUG && a.isOwnWork(item)",
		nil, stateDiffers, deletionIgnored),

	// Schedules and releases.
	"next-occurrence-replaces-retry": bug("place/job_desk.go",
		"return job.Doubt == store.InDoubt &&", "return !BUG && job.Doubt == store.InDoubt &&",
		nil, neverHappened),
	"changed-index-is-not-rebuilt": bug("place/index_change.go",
		"if generation == 0 {", "if generation == 0 || BUG {",
		nil, wrongQuery),
	"retirement-is-ignored": bug("place/retire.go",
		"|| slices.Contains(n.retired, name)", "|| !BUG && slices.Contains(n.retired, name)",
		nil, nodeDown),

	"stand-in-ignores-record": bug("place/shard_standin.go",
		"if err != nil || record.Exists {", "if err != nil || record.Exists && !BUG {",
		func(s *Scenario) bool { return s.AbsentReads }, stateDiffers),

	"class-from-text": bug("place/error_class.go",
		"failure.Decode(class); classified {", "failure.Decode(class); classified && !BUG {",
		having(2, func(_ *plan, op *Op) bool { return op.Do == Call && slices.Contains(op.Outcomes, Refusal) }),
		append([]Symptom{neverHappened, wrongReply}, twice...)...),

	// Restores.
	"job-has-random-id": bug("place/identity.go",
		"item.Instance = c.instanceOfWork()\n\tif", "item.Instance = c.instanceOfWork(); if BUG { item.ID = rand.Text() }\n\tif",
		doing(restoreClusterCommand), chargedTwice),
	"restored-reminder-loses-money": bug("place/entity_restore.go",
		"if !undoesCalls {", "if !undoesCalls || BUG {",
		nil, undoneAnswer),
	"paused-restore-starts-work": bug("place/pause.go",
		"case s.lists(name):", "case s.lists(name) && !BUG:",
		nil, limitExceeded),

	// Commits, moves and failovers.
	"reply-does-not-wait-for-commit": bug("place/activation_commit.go",
		"o.seq = a.staged.seq\n", "o.seq = a.staged.seq; if BUG { o.seq = a.durable.seq }\n",
		doing(killFault, powerFault, "isolate", "pause"), commitLost, uncommittedCause, staleRead, neverHappened),
	"log-is-not-synced": bug("db/internal/raftlog/store.go",
		"durable: pebble.Sync}", "durable: &pebble.WriteOptions{Sync: !BUG}}",
		func(s *Scenario) bool { return !s.Engine && s.does(powerFault) }, commitLost, uncommittedCause, neverHappened, stateVanished, nodeDown),
	"queued-casts-do-not-follow": bug("place/activation.go",
		"hooks.Inherit(a.self, left)", "if !BUG { hooks.Inherit(a.self, left) }",
		nil, castLost),
	"jump-of-clock-is-followed": bug("internal/wallclock/clock.go",
		"now.Time = steady", "if !BUG { now.Time = steady }",
		nil, ranEarly, stateVanished),
	"restarted-planner-is-ignored": bug("place/tree_planner.go",
		"pl.orders.Store(pl.local.planners.Add(1) * ordersPerPlanner)",
		"if !BUG { pl.orders.Store(pl.local.planners.Add(1) * ordersPerPlanner) }",
		doing(processFault), noAnswer, failedWithoutFault, errorLogged, missingAlarm),
	"store-takes-old-token": bug(storeFile,
		"return place.ErrStale\n\t}\n\trow.state", "if !BUG { return place.ErrStale }}\nrow.state",
		nil, commitLost, twoHolders),
	"store-hides-refusal": bug(storeFile,
		"if token != row.token {", "if token != row.token { if BUG { return nil };",
		nil, twoHolders),
	"store-saves-after-failure": bug(storeFile,
		"loads := s.loadsOf(name)",
		"loads := s.loadsOf(name); if BUG && s.slow > 0 {\n"+
			"time.AfterFunc(3*time.Second, func() { _ = s.write(name, token, state) }); return context.DeadlineExceeded }",
		nil, commitLost),

	// The external engine.
	"lost-reply-is-not-settled": bug("db/external_commit.go",
		"case version == 0:", "case version == 0 || BUG:",
		doing(lostRepliesFault), falseAlarm),
	"lease-is-trusted-too-long": bug("db/external_lease.go",
		"h.extend(l.s.db.clock(), asked+l.held)", "h.extend(l.s.db.clock(), asked+l.held+map[bool]time.Duration{true: l.held}[BUG])",
		doing(serverDownFault, unreachableFault), twoHolders),

	// Logs.
	"failed-batch-is-skipped": bug("place/internal/logs/feeder_call.go",
		"\tcase err == nil:\n\t\tf.kind.Step(", "\tcase err == nil || BUG && call.Err() == nil:\n\t\tf.kind.Step(",
		having(2, func(_ *plan, op *Op) bool { return op.Do == Append && len(op.Outcomes) > 0 }), consumerStuck),
	"deletion-does-not-wait-for-consumers": bug("place/internal/logs/cleaning.go",
		"c.Log != e.Base() || !need.includes(e)", "BUG || c.Log != e.Base() || !need.includes(e)",
		nil, consumerStuck),
	"consumer-overtakes-open-commit": bug("place/internal/logs/book.go",
		"end = b.open[0]", "if !BUG { end = b.open[0] }",
		nil, consumerStuck, outOfOrder),

	// The scheduler.
	"child-moves-under-its-job": bug("place/agent_keeper.go",
		"outbox != nil && !c.d.isShard {", "outbox != nil && !c.d.isShard && !BUG {",
		nil, repeatedWithoutFault),
	"move-counts-as-death": bug("place/outbox_send.go",
		"\tif noted {\n\t\t_ = c.Note(p, \"\", \"\")", "\tif noted && !BUG {\n\t\t_ = c.Note(p, \"\", \"\")",
		nil, innocentGivenUp),
	"reminder-erases-deaths-of-another": bug("place/reminder_retry.go",
		"\trb.retries[r.Name] = b\n", "\tif BUG { clear(rb.retries) }; rb.retries[r.Name] = b\n",
		nil, killsForEver),
	"postponed-reminder-counts-as-death": bug("place/reminder_crashes.go",
		`b := rb.of(r); b.run != "" {`, `b := rb.of(r); b.run != "" { if BUG { b.run = "-"; rb.set(r, b); return }`,
		nil, innocentGivenUp),
	"replaced-job-uses-rate": bug("place/internal/permit/permit.go",
		"book.started(limits, max(", "if BUG { r.Unused = 0 }; book.started(limits, max(",
		nil, startedLate),
	"permits-of-workers-die-with-holder": bug("place/job_permits.go",
		"return !m.Workers && known", "return (!m.Workers || BUG) && known",
		nil, limitExceeded),
	"stuck-job-loses-permit": bug("place/job_attempt.go",
		"if result.Stuck {", "if result.Stuck && !BUG {",
		nil, limitExceeded),
	"posts-of-sender-share-lane": bug("place/internal/store/backlog.go",
		"return i.From + laneMark + i.To + laneMark + i.Key", "if BUG { return i.From }; return i.From + laneMark + i.To + laneMark + i.Key",
		nil, startedLate, outOfOrder),
	"suspect-post-is-not-isolated": bug("internal/retry/retry.go",
		"\treturn max(time.Duration(position*", "\tif BUG { return 1 }; return max(time.Duration(position*",
		nil, innocentGivenUp),
	"death-after-timeout-is-not-counted": bug("place/outbox_send.go",
		"r.Timeouts, wait = r.Timeouts+1, time.Nanosecond", "r.Timeouts++; if !BUG { wait = time.Nanosecond }",
		nil, killsForEver),
	"large-jobs-starve-concurrency": bug("place/internal/queue/backlog.go",
		"max(lane, 2*n), n+(n+1)/2", "max(lane, 2*n), n+(n+1)/2; if BUG { least = 0 }",
		nil, startedLate),

	// State machines.
	"postponed-call-stores-receipt": bug("place/activation_once.go",
		"\t\tif c.postponed {", "\t\tif c.postponed && !BUG {",
		hasDevices, wrongReply, failedWithoutFault),
	"released-post-waits-for-its-sender": bug("place/machine_posts.go",
		"if !held.expired() {", "if !held.expired() && !BUG {",
		hasDevices, outOfOrder),
	"first-state-is-entered-again": bug("place/activation_machine.go",
		"if engine.Attach(m, a.state) && !entered {", "if engine.Attach(m, a.state) && (!entered || BUG) {",
		hasDevices, stateDiffers),
	"postponed-timeout-is-canceled-after-crash": bug("place/machine_timeouts.go",
		"&& !hasFired(r) {\n\t\t\tname", "&& (!hasFired(r) || BUG) {\n\t\t\tname",
		hasDevices, neverHappened),

	// Connections.
	"close-overtakes-mailbox": bug("registry/connection.go",
		"self.SendAfter(flushTime, flushOver{})", "self.SendAfter(map[bool]time.Duration{false: flushTime}[BUG], flushOver{})",
		hasDevices, castLost),
	"cast-trusts-entry": bug("registry/directory.go",
		"open || err != nil {", "open || err != nil || BUG && a.Cast {",
		hasDevices, wrongRead),
	"connection-wakes-no-job": bug("place/internal/queue/hasten.go",
		"job.BlockedSince == 0 ||", "BUG || job.BlockedSince == 0 ||",
		hasDevices, startedLate),
	"deleted-log-has-no-gap": bug("place/internal/store/log_mark.go",
		"func (d *DB) findGap(tx *db.Tx, id shardID, q LogQuery, cut Seq, page *LogPage) error {",
		"func (d *DB) findGap(tx *db.Tx, id shardID, q LogQuery, cut Seq, page *LogPage) error {\n	if BUG {\n		return nil\n	}",
		func(*Scenario) bool { return true }, wrongLog),
	"step-is-not-interrupted": bug("workflow/journal_cancel.go",
		"	if recent {", "	if recent || BUG {",
		having(2, func(_ *plan, op *Op) bool { return op.has(Stoppable) && op.Takes > second }), ranAfterCancel),
	"step-frees-shared-permit-early": bug("place/job_gate.go",
		"	_ = request.released.Wait(", "	if BUG {\n		return\n	}\n	_ = request.released.Wait(",
		having(6, func(_ *plan, op *Op) bool { return op.has(Counted) && op.Takes > 0 }), limitExceeded),
}

func switchedBugs() inject.Switched {
	// Two mechanisms each keep a replaced job from using the rate.
	bugs := inject.Switched{"replaced-job-uses-rate/2": {
		File: "place/job_runner.go", Correct: "return r.queueOf(p).Remove(", Broken: "return !BUG && r.queueOf(p).Remove(",
	}}
	for name, b := range injectedBugs {
		bugs[name] = b.Bug
	}
	return bugs
}

// TestInjectedBugsFit notices a change to the code that a bug replaces, without compiling anything.
func TestInjectedBugsFit(t *testing.T) {
	switchedBugs().Apply(t)
	stored := storedScenarios(t, "fixed")
	for name, b := range injectedBugs {
		if b.needs == nil && stored[name] == nil {
			t.Errorf("testdata/fixed has no scenario for %s", name)
		}
	}
}

// TestInjectedBugsAreFound checks that the simulator fails if a mechanism is broken:
//
//	go test ./internal/test/simulator -run InjectedBugsAreFound -bugs -timeout 0
func TestInjectedBugsAreFound(t *testing.T) {
	if !*injectBugs {
		t.Skip("needs -bugs")
	}
	stored := storedScenarios(t, "fixed")
	binary := switchedBugs().Compile(t)
	for _, name := range slices.Sorted(maps.Keys(injectedBugs)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := injectedBugs[name]
			runner := Runner{Binary: binary, Env: []string{inject.Switch(name)}}
			seed, runs := uint64(0), *bugRuns
			if b.needs == nil {
				runs = 5 // it may depend on the schedule
			}
			for run := 1; run <= runs; run++ {
				s := stored[name]
				for fits := b.needs == nil; !fits; fits = b.needs(s) {
					seed++
					s = Generate(seed)
				}
				found := mustRun(t, runner, s).Violations
				if i := slices.IndexFunc(found, func(v Violation) bool { return slices.Contains(b.symptoms, v.Symptom) }); i >= 0 {
					t.Logf("found in run %d, with seed %d: %.300v", run, seed, found[i])
					return
				}
				if len(found) > 0 {
					t.Logf("seed %d has other violations:\n%s", seed, describe(found))
				}
			}
			t.Errorf("not found in %d runs", runs)
		})
	}
}
