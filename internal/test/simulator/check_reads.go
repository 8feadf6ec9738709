// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// checkReads checks that each read has seen the turns that had committed before it began.
func (a *analysis) checkReads() {
	for _, r := range a.reads {
		if a.undone(r.process, 0, r.period.to) {
			continue
		}
		var newest *execution
		for _, e := range a.chains[r.process] {
			if a.committedBy[e] < r.period.from {
				newest = e
			}
		}
		if newest == nil || r.view.head > newest.id || r.view.head == newest.id && !newest.deletes {
			continue
		}
		if r.view.head != 0 || a.current[newest] && !a.expiredAtSnapshot(newest, r) {
			a.report(staleRead, a.faultFacts(), "a read %v has seen turn %d, after %v had committed", r.period, r.view.head, newest)
		}
	}
	for address, seen := range a.watched {
		if head := a.final.heads[address]; seen.head != head {
			a.report(wrongQuery, a.faultFacts(), "the watcher of %s stays at turn %d, and the state has %d", address, seen.head, head)
		}
	}
}

// expiredAtSnapshot reports whether a read may find no state, although the snapshot has found that of a turn.
func (a *analysis) expiredAtSnapshot(last *execution, r read) bool {
	const recheck = 5 * second // for which an entity may answer after a wrong clock: see docs/internals/entities.md
	isFinalSession := declarationOf(r.process) == session && a.final.heads[r.process] == last.id
	if !isFinalSession || r.period.to-last.period.from < sessionLife {
		return false
	}
	if a.scenario.shiftsClocks() {
		return a.final.began <= r.period.to+recheck
	}
	inTime := a.final.began <= a.committedBy[last]+sessionLife || a.edited[r.process] // an edit extends the time
	return inTime && a.final.began <= r.period.to
}

// checkQueries compares the indexes and lists with the final states.
func (a *analysis) checkQueries() {
	views := map[string]view{}
	sums := map[string]int{}
	owners := map[int][]string{}
	for address, head := range a.final.heads {
		if declaration, key := splitAddress(address); declaration == account && head != 0 {
			v := a.execution(head).view
			views[key] = v
			owners[v.seat] = append(owners[v.seat], key)
			if v.sum > 0 {
				sums[key] = v.sum
			}
		}
	}
	s, keys := a.final, slices.Sorted(maps.Keys(views))
	listed := slices.DeleteFunc(slices.Clone(s.keys), func(key string) bool { return strings.HasPrefix(key, probePrefix) })
	if !slices.Equal(listed, keys) || s.count != len(s.keys) || s.exported != len(s.keys) {
		a.report(wrongQuery, nil, "Keys gives %v, Count %d and Export %d; the accounts are %v", s.keys, s.count, s.exported, keys)
	}
	if !maps.Equal(s.sums, sums) {
		a.report(wrongQuery, nil, "the index has %v, and the states have %v", s.sums, sums)
	}
	coldsort.Stable(keys, func(x, y string) int {
		return cmp.Or(cmp.Compare(views[x].turns, views[y].turns), cmp.Compare(views[y].sum, views[x].sum))
	})
	if !slices.Equal(s.ranking, keys) {
		a.report(wrongQuery, nil, "the pages have %v, want %v", s.ranking, keys)
	}
	duplicates := 0
	for seat, found := range s.owners {
		if len(owners[seat]) > 1 { // checkSeats has reported that
			duplicates++
		} else if found != strings.Join(owners[seat], "") {
			a.report(wrongQuery, nil, "Find of seat %d gives %q, want %q", seat, found, owners[seat])
		}
	}
	if s.duplicates != duplicates {
		a.report(wrongQuery, nil, "%d duplicates are listed, and the owners are %v", s.duplicates, owners)
	}
	for _, text := range s.wrong {
		a.report(wrongQuery, nil, "%s", text)
	}
}
