// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/recurrence"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file has what an entity does differently after it, or its cluster, was restored.

// maxCatchUp bounds the occurrences of one reminder that are handled one by one after a restore.
const maxCatchUp = 1000

// nextOccurrence returns when a reminder that is being handled repeats. Missed occurrences count as one, except for
// those before a restore: they may have been handled, so each must happen again with its own ids.
func (s *reminderSet) nextOccurrence(r store.Reminder, spec string) (next time.Time, catchesUp bool, err error) {
	a := s.a
	at := time.UnixMicro(r.At)
	if restored := max(a.tenure.p.restored, a.record.Restored); restored != 0 && r.At < restored {
		next, err = recurrence.Next(spec, at, at)
		if err != nil || next.IsZero() || time.UnixMicro(restored).Sub(at)/maxCatchUp <= next.Sub(at) {
			return next, true, err
		}
	}
	next, err = recurrence.Next(spec, at, a.clock().Now())
	return next, false, err
}

// The restore of a key leaves the dead letters and the pending work of the turns that it undoes. When such a turn
// happens again, the entity gets a reminder or the reply of a job twice. So for a while it stores a receipt for each.

// isSecondCopy reports whether the entity has handled one of its own messages since it was restored. If not, it
// returns the receipts that the turn must commit.
func (l *callLedger) isSecondCopy(cause string) (second bool, receipts []store.Receipt, _ error) {
	a := l.a
	until := a.record.Restored + calltrail.RetryRetention.Microseconds()
	if a.record.Restored == 0 || a.clock().Until(until) <= 0 {
		return false, nil, nil
	}
	receipt := store.Receipt{ID: fmt.Sprintf("%c%x", store.HandledPrefix, digestOf(cause)), Expires: until, Outcome: unknownOutcome}
	found, err := l.findReceipt(receipt.ID, &stamp{})
	if err != nil || found.Outcome != nil {
		return err == nil, nil, err
	}
	return false, []store.Receipt{receipt}, nil
}

// keepUndoneLineage is for a call whose earlier run a restore of its key may have undone. The work of the same message
// gets the origin and the instance that it had in that run. Another message with a key gets an origin of its own. The
// origin of a nested call derives from that of its cause.
func (l *callLedger) keepUndoneLineage(s *stamp) error {
	if !s.reusable() {
		return nil
	}
	undone, err := l.findReceipt(store.UndonePrefix+s.receiptID(), s)
	if err != nil {
		return err
	}
	// An equal request would not do. Its route may build the message from data that the restore has changed.
	first := parseDetail(undone.Detail)
	switch {
	case undone.Digest == "":
	case s.digest == undone.Digest || parseDetail(s.detail).agrees(first):
		s.origin = cmp.Or(first.origin, s.origin)
		s.workInstance = first.workInstance
	case s.sort == stampOnce:
		s.origin = digestOf(s.origin, s.digest)
	}
	return nil
}

// RestoredAt returns when the cluster of an entity was restored from a backup, in Unix microseconds, or 0.
func (internals) RestoredAt(self *banyan.Self) int64 { return activationOf(self).tenure.p.restored }

// AcceptRestore stores that an operator accepts what the restore of the cluster may have lost. It returns RestoredAt,
// and stores nothing if that is 0. ctx must carry a node that has called Start.
func (internals) AcceptRestore(ctx context.Context) (restored int64, _ error) {
	found, ok := placers.Load(banyan.NodeOf(ctx))
	if !ok {
		return 0, ErrNotStarted
	}
	p := found.(*Placer)
	if p.restored == 0 {
		return 0, nil
	}
	if err := p.store.AcceptRestore(ctx, p.restored); err != nil {
		return 0, err
	}
	return p.restored, nil
}

// RestoreAccepted reports whether AcceptRestore has been called since the restore, on any node.
func (internals) RestoreAccepted(self *banyan.Self) (bool, error) {
	p := activationOf(self).tenure.p
	var accepted bool
	err := aside(self, func(ctx context.Context) (err error) {
		accepted, err = p.store.RestoreAccepted(ctx, p.restored)
		return err
	})
	if err != nil {
		return false, err
	}
	return accepted, nil
}

// InStoredWork reports whether a job, step, log entry, post or reminder has caused the code of ctx, so that a restore
// repeats it.
func (internals) InStoredWork(ctx context.Context) bool {
	c, _ := turn.CauseOf(ctx).(*cause)
	r := runOf(ctx)
	return c != nil && c.work != "" || r != nil && r.id != "" || runningJobOf(ctx) != nil
}
