// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/banyan-go/banyan/place"
)

// checkLogs checks that the consumer has had the entries of all committed turns, in order, and that each log and its
// follower have those of the current state.
func (a *analysis) checkLogs() {
	edited, unsure := a.editedEntries()
	want := map[string][]entryID{} // by key
	missing := 0
	for _, e := range a.effects {
		if e.op.Do != Append || !a.durable(e) {
			continue
		}
		id := entryID{e.token, e.by.id}
		gone := edited[e.entry] == deleted || unsure[e.entry]
		if _, key := splitAddress(e.by.process); a.current[e.by] && !gone {
			want[key] = append(want[key], id)
		}
		cursor, consumed := a.cursors[id]
		if !consumed && !gone && !a.discarded(e.token) && missing < 3 {
			missing++
			a.report(consumerStuck, a.consumerFacts(), "%v", e)
		}
		if consumed && e.entry.cursor != "" && cursor != e.entry.cursor {
			a.report(wrongEntry, a.restoreFacts(), "%v has got the cursor %s, and the consumer %s", e, e.entry.cursor, cursor)
		}
		if revision := edited[e.entry]; revision != 0 && !unsure[e.entry] && a.consumedRevisions[e.entry] != revision {
			a.report(consumerStuck, append(a.consumerFacts(), string(Edit)), "it has the revision %d of %v, want %d",
				a.consumedRevisions[e.entry], e, revision)
		}
	}
	a.checkConsumerOrder()
	a.checkEntryIDs()
	for _, key := range slices.Sorted(maps.Keys(a.final.logs)) {
		// The error has said that the log may be incomplete, and that the restore must be repeated.
		if a.deleted(account+"/"+key) && slices.ContainsFunc(a.restores, func(r *restore) bool { return slices.Contains(r.failed, key) }) {
			continue
		}
		a.checkLog(key, want[key], edited, unsure)
	}
}

// editedEntries returns what the committed edits have made of their entries, and those entries of which that is not
// known: a restore may have undone the edit, or only its turn.
func (a *analysis) editedEntries() (edited revisions, unsure map[entryAddress]bool) {
	edited, unsure = revisions{}, map[entryAddress]bool{}
	mayBeDeleted := map[entryAddress]bool{} // a restore of keys undoes the turn, but not its deletion
	for _, e := range a.effects {
		switch {
		case e.op.Do != Edit || e.entry.cursor == "":
		case a.restoreObscures(e):
			unsure[e.entry] = true
			mayBeDeleted[e.entry] = mayBeDeleted[e.entry] || e.op.Value == 0
		case !a.durable(e):
			if errors.Is(e.err, place.ErrNoEntry) && a.committed[e.by] && edited[e.entry] != deleted && !mayBeDeleted[e.entry] {
				a.report(wrongLog, []string{string(Edit)}, "%v has not found its entry", e)
			}
		case e.op.Value == 0:
			edited[e.entry] = deleted
		case edited[e.entry] == deleted:
			a.report(wrongLog, []string{string(Edit)}, "%v has replaced an entry that was deleted", e)
		default:
			edited[e.entry] = e.by.id
		}
	}
	return edited, unsure
}

// restoreObscures reports whether an edit lies between a backup and the end of its restore, so that its fate is not
// known, or follows a restore that has reported an incomplete log.
func (a *analysis) restoreObscures(edit *effect) bool {
	turn := edit.by
	incomplete := func(r *restore) bool {
		return slices.Contains(r.failed, edit.entry.key) && turn.period.to >= r.restoring
	}
	if slices.ContainsFunc(a.restores, incomplete) {
		return true
	}
	survives := a.current[turn] && edit.err == nil
	return turn.err == nil && !survives && a.undone(turn.process, turn.period.from, turn.confirmed)
}

func (a *analysis) checkConsumerOrder() {
	last := map[string]entry{}
	for _, got := range a.consumed {
		before := last[got.key]
		// A holder that has lost its shard may still finish with an entry that the operator has skipped.
		if !a.restoredCluster() && !a.discarded(got.token) && (got.cursor <= before.cursor || got.from < before.from) {
			a.report(outOfOrder, []string{consumer}, "the consumer got %+v after %+v", got, before)
		}
		last[got.key] = got
	}
}

func (a *analysis) checkLog(key string, want []entryID, edited revisions, unsure map[entryAddress]bool) {
	isUnsure := func(e entry) bool { return unsure[entryAddress{key, e.cursor}] }
	stored := slices.DeleteFunc(slices.Clone(a.final.logs[key]), isUnsure)
	// A restore of keys leaves the entries of the turns that it undoes.
	got := a.identities(stored, !a.restoredCluster() && len(a.restores) > 0)
	if !slices.Equal(got, want) {
		facts := a.restoreFacts()
		if a.deleted(account + "/" + key) {
			facts = append(facts, "key deleted")
		}
		a.report(wrongLog, facts, "the log of %s has %v, want %v", key, short(got), short(want))
		return
	}
	for _, e := range stored {
		if revision := edited[entryAddress{key, e.cursor}]; e.revision != revision {
			a.report(wrongLog, []string{string(Edit)}, "the log has %+v, want the revision %d", e, revision)
		}
	}
	if !slices.Contains(watchedKeys, key) {
		return
	}
	known := revisions{}
	for _, e := range a.followed[key] {
		known.learn(e)
	}
	followed := slices.DeleteFunc(slices.Clone(a.followed[key]), func(e entry) bool {
		return e.isEdit() || isUnsure(e) || known[entryAddress{key, e.cursor}] == deleted
	})
	if list := a.followed[key]; len(list) > 0 && len(a.restores) > 0 && a.metGap(key) {
		// A restore of the key puts deleted entries back before the cursor of a follower that has begun again.
		stored = slices.DeleteFunc(stored, func(e entry) bool { return e.cursor < list[0].cursor })
		got = a.identities(stored, !a.restoredCluster())
	}
	forgetsDeleted := len(a.restores) == 0
	if ids := a.identities(followed, !forgetsDeleted); !slices.Equal(ids, got) {
		a.report(wrongLog, append(a.restoreFacts(), "follower"), "the follower of %s has %v, want %v", key, short(ids), short(got))
		return
	}
	for _, e := range stored {
		if revision := known[entryAddress{key, e.cursor}]; revision != e.revision {
			a.report(wrongLog, []string{"follower", string(Edit)}, "the follower has the revision %d of %+v", revision, e)
		}
	}
}

func short[T any](list []T) []T { return list[:min(len(list), 12)] }

func (a *analysis) identities(entries []entry, onlyCurrent bool) (list []entryID) {
	for _, e := range entries {
		if !onlyCurrent || a.current[a.execution(e.from)] {
			list = append(list, e.identity())
		}
	}
	return list
}

func (a *analysis) consumerFacts() []string {
	for _, e := range a.executions {
		if e.role == entryRole && e.outcome == Success && errors.Is(e.err, context.DeadlineExceeded) && e.period.from > a.fixedAt {
			return []string{"batch times out"}
		}
	}
	return a.faultFacts()
}
