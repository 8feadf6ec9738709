// SPDX-License-Identifier: Apache-2.0

package guarantees

// runtimeMutations break the guarantees of the runtime, the database and rosters.
var runtimeMutations = []mutation{
	{1, "empty-append-is-acked-early", "db/internal/host.TestAcknowledgementWaits", change("db/internal/host/turn.go",
		`it.after = append(it.after, write.GetResponses()...)`,
		`for _, m := range write.GetResponses() {
			empty := len(write.GetEntries()) == 0 && raft.IsEmptySnap(write.GetSnapshot())
			if BUG && empty && m.GetType() == pb.MsgAppResp && m.GetTo() != r.id {
				c.send(r, m)
			} else {
				it.after = append(it.after, m)
			}
		}`)},
	{5, "range-lock-ignores-deletes", "db.TestPreparedScanAndWriteExcludeEachOther", change("db/internal/txn/lock.go",
		`w.Clear || !sc.Covers(w.Key)`,
		`w.Clear || BUG && w.Delete || !sc.Covers(w.Key)`)},
	{12, "call-overtakes-gathered-casts", "test.TestRemoteCallFollowsEarlierCasts", change("remote_turns.go",
		`s.Body.Kind != transport.BodyCast && s.Body.Kind != transport.BodyTerm {`,
		`!BUG && s.Body.Kind != transport.BodyCast && s.Body.Kind != transport.BodyTerm {`)},
	{13, "canceled-remote-call-is-undelivered", "test.TestBegunCallIsNeverUndelivered", change("call.go",
		`s&callClaimed == 0 && c.pending == nil`,
		`s&callClaimed == 0 && (c.pending == nil || BUG && s&callLate == 0)`)},
	{14, "empty-slice-shares-its-capacity", "test.TestSentValuesAreCopied", change("internal/clone/slice.go",
		`if from.data != nil {`,
		`if BUG {
			*(*header)(dst) = from
		} else if from.data != nil {`)},
	{15, "remote-batch-ignores-byte-limit", "test.TestMailboxBoundsRemoteBatches", change("remote_gather.go",
		`p.bytes+size > p.limits.Bytes`,
		`!BUG && p.bytes+size > p.limits.Bytes`)},
	{21, "failed-save-advances-the-chain", "db.TestIncrementsAddUpToAFullBackup", change("db/backup_chain.go",
		"s.saveWith(save)\n\tif err == nil {",
		"s.saveWith(save)\n\tif err == nil || BUG {")},
	{22, "raft-log-is-not-verified", "db.TestRepairWaitsUntilSafe", change("db/repair_check.go",
		`m.db.log().Verify(ctx)`,
		`func() error {
			if BUG {
				return nil
			}
			return m.db.log().Verify(ctx)
		}()`)},
	{42, "system-call-counts-as-computing", "internal/sched.TestObserve", change("internal/sched/limit.go",
		`|| turn.state == goid.OnThread {
			o.addBlocked(turn)`,
		`|| !BUG && turn.state == goid.OnThread {
			o.addBlocked(turn)`)},
	{43, "waiting-tasks-do-not-age", "internal/sched.TestCheapTurnsWaitLittleInAnyMix", change("internal/sched/aging.go",
		`left := tolerated(o.CPUs) - c.heavy`,
		`left := tolerated(o.CPUs) - c.heavy
		if BUG {
			left = -1
		}`)},
	{44, "exactly-half-never-takes-over", "roster.TestSurvivesTheLossOfEachNodeInTurn", change("roster/view.go",
		`return v.bothSides || slices.Min(side) < missing[0]`,
		`return !BUG && (v.bothSides || slices.Min(side) < missing[0])`)},
	{45, "interrupted-start-frees-key", "roster.TestKeyMovesAfterItsInterruptedStartHasExited", change("roster/process.go",
		`case err != nil && c.interrupted:`,
		`case (err != nil || BUG) && c.interrupted:`)},
	{46, "cut-off-node-keeps-its-keys", "roster.TestOnlyOneSideOfASplitRuns", change("roster/giveway.go",
		`if !a.bothSides && !a.status.CutOff {`,
		`if !BUG && !a.bothSides && !a.status.CutOff {`)},
	{47, "only-first-table-is-noticed", "db.TestSubscribeWithoutReplicas", change("db/table_journal.go",
		`js.record(group, kind, key)`,
		`js.record(group, kind, key)
		if _, isRow := txn.TableOf(key); BUG && isRow {
			return
		}`)},
	{48, "only-scanned-groups-are-held", "db.TestLongScanWithLookupUnderWrites", change("db/tx_still.go",
		`list = append(list, p.group)`,
		`if !BUG || len(p.scans) > 0 {
			list = append(list, p.group)
		}`)},
	{49, "drain-forgets-the-lease-vote", "db.TestHandOverLeavesNoVote", change("db/member_votes.go",
		`st.Group == txn.MetaGroup && slices.Contains(`,
		`!BUG && st.Group == txn.MetaGroup && slices.Contains(`)},
	{50, "nil-pointers-count-as-shared", "etf.TestMarshaledValuesArriveAsALocalCopy", change("etf/plan_private.go",
		`to != nil {`,
		`to != nil || BUG {`)},
}
