// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"slices"

	"github.com/banyan-go/banyan/place"
)

// This file checks place.ErrGap. A follower that gets it forgets its entries and begins again, so in the end it has
// exactly those of the log.

const gapFact = "gap"

// gap is an ErrGap that the follower of a key has got.
type gap struct {
	key string
	// bare says that the follower had no entry. It may still have had a position, after entries that were deleted.
	bare      bool
	following period // the call of Follow
}

// noteGap is called with mu held when a call of Follow has ended with ErrGap.
func (w *world) noteGap(key, cursor string, began Duration) {
	bare := cursor == "" && len(w.followed[key]) == 0
	w.gaps = append(w.gaps, gap{key, bare, period{from: began, to: now()}})
	delete(w.followed, key)
}

func (a *analysis) metGap(key string) bool {
	return slices.ContainsFunc(a.gaps, func(g gap) bool { return g.key == key })
}

// checkGaps checks that each gap has a cause. No entry expires before the idle time.
func (a *analysis) checkGaps() {
	for _, g := range a.gaps {
		process, facts := account+"/"+g.key, []string{"follower", gapFact}
		switch {
		case !a.deleted(process) && len(a.restores) == 0:
			a.report(wrongLog, facts, "the follower of %s got a gap, and nothing has deleted it", g.key)
		case g.bare && !a.deletedDuring(process, g.following.from, g.following.to):
			a.report(wrongLog, facts, "the follower of %s got a gap %v, for something before it began", g.key, g.following)
		}
	}
}

// checkExpiredLogs follows logs whose entries have all expired. That is a gap, unless the follower had all of them.
func (o operator) checkExpiredLogs(before *snapshot) error {
	for _, key := range watchedKeys {
		var followed []entry
		o.locked(func() { followed = o.followed[key] })
		if len(before.logs[key]) == 0 || len(followed) == 0 {
			continue
		}
		last := followed[len(followed)-1].cursor
		for _, cursor := range []string{before.logs[key][0].cursor, last} {
			gap, err := o.meetsGap(key, cursor)
			if err != nil {
				return err
			}
			if gap != (cursor != last) {
				o.locked(func() {
					o.fail(wrongLog, []string{"after idle time", gapFact}, "a gap in %s after %s: %v; the last entry was %s", key, cursor, gap, last)
				})
			}
		}
	}
	return nil
}

func (o operator) meetsGap(key, cursor string) (bool, error) {
	ctx, cancel := context.WithTimeout(o.ctx, clientTimeout.std())
	defer cancel()
	for _, err := range o.node.build.accounts.follow(ctx, key, cursor) {
		switch {
		case errors.Is(err, place.ErrGap):
			return true, nil
		case ctx.Err() == nil:
			return false, err
		}
	}
	return false, nil
}
