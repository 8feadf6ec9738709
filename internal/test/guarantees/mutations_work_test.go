// SPDX-License-Identifier: Apache-2.0

package guarantees

// workMutations break the guarantees of logs, jobs and workflows.
var workMutations = []mutation{
	{
		guarantee: 10,
		name:      "unreadable-name-drops-job",
		caughtBy:  "place/test.TestJobWaitsWhileItsNameIsUnreadable",
		changes: change("place/job_attempt.go",
			"case err != nil:\n\t\tr.requeue(",
			"case err != nil && (current || !BUG):\n\t\tr.requeue("),
	},
	{
		guarantee: 23,
		name:      "first-step-begins-before-its-commit",
		caughtBy:  "place/test.TestFirstStepIsUndoneAfterEarlyCrash",
		changes: change("workflow/attempt.go",
			"r.group != nil || e.Decisive ||",
			"r.group != nil || e.Decisive && !BUG ||"),
	},
	{
		guarantee: 24,
		name:      "idle-poll-changes-ids",
		caughtBy:  "place/test.TestIdlePollsKeepIDs",
		changes:   change("place/job_attempt.go", "if !result.Idle {", "if !result.Idle || BUG {"),
	},
	{
		guarantee: 28,
		name:      "delay-of-held-key-pauses-consumer",
		caughtBy:  "place/test.TestEachDelayOfAnEntryHoldsUpOnlyItsKey",
		changes: change("place/internal/logs/feeder_holds.go",
			"if setback.Asked {",
			"if setback.Asked || BUG && setback.After > 0 {"),
	},
	{
		guarantee: 31,
		name:      "cut-precedes-entries-of-its-turn",
		caughtBy:  "place/test.TestLogCommitsWithItsTurn",
		changes: change("place/internal/logs/book.go",
			"if deletes {",
			`if deletes && BUG {
				entries = append([]store.LogEntry{{Key: key}}, entries...)
			} else if deletes {`),
	},
	{
		guarantee: 32,
		name:      "slow-follower-drops-rest-of-last-page",
		caughtBy:  "place/internal/logs.TestSlowFollowerGetsNoDeletedEntry",
		changes: change("place/internal/logs/follower.go",
			"last && sent == len(entries) {",
			"last && (sent == len(entries) || BUG) {"),
	},
	{
		guarantee: 33,
		name:      "failing-entry-counts-as-processed",
		caughtBy:  "place/test.TestRetentionWaitsForConsumers",
		changes: change("place/internal/logs/reading.go",
			"n.held[key] = h.Progress.After",
			`n.held[key] = h.Progress.After
			if BUG {
				n.held[key] = max(h.Progress.After, h.Entry)
			}`),
	},
	{
		guarantee: 34,
		name:      "staged-value-is-not-pending",
		caughtBy:  "place/test.TestUniqueValueIsTakenBeforeItsCommit",
		changes: change("place/unique_claim.go",
			"v.seq == 0 || v.seq > s.a.durable.seq",
			"v.seq == 0 || v.seq > s.a.durable.seq && !BUG"),
	},
	{
		guarantee: 35,
		name:      "starts-of-lost-node-are-forgotten",
		caughtBy:  "place/internal/permit.TestPermitOfLostNodeCountsTowardRate",
		changes: change("place/internal/permit/permit.go",
			"book.started(limits, book.Held[name].Starting, now)",
			`if !BUG {
				book.started(limits, book.Held[name].Starting, now)
			}`),
	},
	{
		guarantee: 36,
		name:      "full-lane-ends-the-refill",
		caughtBy:  "place/internal/queue.TestRefillSkipsStalledLane",
		changes: change("place/internal/queue/backlog.go",
			"q.cursor, q.page = row.Row.NextName(), 0",
			`q.cursor, q.page = row.Row.NextName(), 0
			if BUG {
				q.cursor = q.id.End()
			}`),
	},
	{
		guarantee: 37,
		name:      "call-is-never-in-doubt",
		caughtBy:  "place/test.TestNoWrapperHidesDoubtOfCall",
		changes: change("workflow/entry.go",
			"e.Uncertain || !isCall || maybe",
			"e.Uncertain || !isCall || maybe && !BUG"),
	},
	{
		guarantee: 37,
		name:      "permanent-error-proves-no-effect",
		caughtBy:  "place/test.TestOnFailureGetsTheRealError",
		changes: change("place/job_failure.go",
			"!result.Setback.Unattempted {",
			"!result.Setback.Unattempted && !(BUG && result.Setback.Permanent) {"),
	},
	{
		guarantee: 38,
		name:      "repeat-keeps-old-expiry",
		caughtBy:  "place/test.TestRetriesRenewTheirReceipts",
		changes: change("place/activation_once.go",
			"r.Unchanged()\n\t\t}\n\t\tl.renew(c, found)",
			`r.Unchanged()
			}
			if !BUG {
				l.renew(c, found)
			}`),
	},
	{
		guarantee: 39,
		name:      "unreadable-state-is-a-failure",
		caughtBy:  "place/test.TestWorkWaitsForBuildThatReadsTheState",
		changes: change("place/activation_turn.go",
			`unchanged: %w", otherBuildError{err}`,
			`unchanged: %w", map[bool]error{false: otherBuildError{err}, true: err}[BUG]`),
	},
	{
		guarantee: 40,
		name:      "step-cut-off-by-crash-is-not-attempted",
		caughtBy:  "workflow.TestUndoRunsHoweverTheStepHasEnded",
		changes: change("workflow/journal.go",
			"e.Uncertain = true\n\t\t\te.recordAttempt(0, \"\")",
			`if !BUG {
				e.Uncertain = true
				e.recordAttempt(0, "")
			}`),
	},
	{
		guarantee: 40,
		name:      "caught-step-is-not-undone",
		caughtBy:  "workflow.TestFailedStepIsUndoneBeforeItsErrorIsReturned",
		changes: change("workflow/undo.go",
			"if r.pass.mode == forward && e.owesUndo() {",
			"if !BUG && r.pass.mode == forward && e.owesUndo() {"),
	},
	{
		guarantee: 41,
		name:      "unreadable-group-has-no-signal",
		caughtBy:  "place/test.TestTimeoutWaitsWhileAnOutboxIsUnreadable",
		changes: change("workflow/state_timeout.go",
			"return func(string) bool { return true }",
			"return func(string) bool { return !BUG }"),
	},
	{
		guarantee: 51,
		name:      "call-of-job-has-no-identity",
		caughtBy:  "place/test.TestRetriedWorkSendsOnce",
		changes: change("place/once.go",
			"if r != nil && !readOnly {",
			"if r != nil && !readOnly && !BUG {"),
	},
	{
		guarantee: 52,
		name:      "cancellation-renews-deadline",
		caughtBy:  "workflow.TestOnlyARetryRenewsADeadline",
		changes:   change("workflow/state_waits.go", "if w.Retried {", "if w.Retried || BUG {"),
	},
	{
		guarantee: 53,
		name:      "job-does-not-join-its-transaction",
		caughtBy:  "internal/test/reruns.TestTxWorkTakesEffectOnce",
		changes:   change("place/jobs.go", "if err == nil && inTx(ctx) {", "if err == nil && inTx(ctx) && !BUG {"),
	},
	{
		guarantee: 54,
		name:      "discarded-letter-keeps-its-trail",
		caughtBy:  "place/test.TestWorkThatEndsWithoutSuccessLeavesNoTrail",
		changes: change("place/internal/store/trails.go",
			"if err != nil || !exists {",
			"if err != nil || !exists || BUG {"),
	},
	{
		guarantee: 55,
		name:      "saved-machine-keeps-failed-step",
		caughtBy:  "place/test.TestStepOfMachineFailsAsAWhole",
		changes: change("place/activation_machine.go",
			"w.atomic = true\n\t\treturn failed",
			"w.atomic = !BUG\n\t\treturn failed"),
	},
	{
		guarantee: 56,
		name:      "postponed-call-stays-open",
		caughtBy:  "place/test.TestPostponedCallHasNoEffect",
		changes:   change("place/activation_once.go", "c.postponed = true", "c.postponed = !BUG"),
	},
	{
		guarantee: 57,
		name:      "close-overtakes-mailbox",
		caughtBy:  "registry.TestCloseComesAfterMailbox",
		changes:   change("process_idle.go", "if p.queued() > 0 {", "if p.queued() > 0 && !BUG {"),
	},
	{
		guarantee: 58,
		name:      "interruptible-step-survives-cancellation",
		caughtBy:  "workflow.TestCanceledInterruptibleStepIsNotRetried",
		changes:   change("workflow/entry.go", "why == byCancel && e.Interruptible:", "why == byCancel && e.Interruptible && !BUG:"),
	},
	{
		guarantee: 59,
		name:      "shared-limit-counts-one-runner-for-each-node",
		caughtBy:  "workflow.TestStepsAndJobsShareALimit",
		changes:   change("place/job_shared.go", `shared == "" && !r.proxy {`, `shared == "" && !r.proxy || BUG {`),
	},
	{
		guarantee: 60,
		name:      "expired-entry-is-no-gap",
		caughtBy:  "place/test.TestGapAfterAnEntryThatIsKept",
		changes:   change("place/internal/store/log_mark.go", `page.Gap = page.Expired != "" ||`, `page.Gap = page.Expired != "" && !BUG ||`),
	},
}
