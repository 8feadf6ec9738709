// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// confirms reports whether the transaction's views must have all earlier commits. One that writes is checked when it
// commits instead.
func (tx *Tx) confirms() bool { return tx.readOnly && !tx.stale || tx.fresh }

// confirm confirms groups of one class. The other groups of that class come along, because the next read is likely to
// be in one of them.
func (tx *Tx) confirm(groups ...uint64) error {
	var others []uint64
	if tx.only == nil {
		others = tx.layout().Groups(txn.ClassOf(groups[0]))
	}
	return databaseOf(tx.db).txns().ConfirmAll(tx.ctx, &tx.reading, groups, others)
}

// isCurrent reports whether all views of a View are of the moment of its first confirmation.
func (tx *Tx) isCurrent() bool {
	for _, p := range tx.parts {
		if p.view == nil || !tx.reading.IsCurrent(p.group, p.view.at()) {
			return false
		}
	}
	return true
}

// openRanges returns the part of each range, with an open view. The ranges are of one class.
func (tx *Tx) openRanges(ranges []txn.Scan) (parts []*part, err error) {
	if err := tx.usable(); err != nil {
		return nil, err
	}
	parts = make([]*part, len(ranges))
	for i := range ranges {
		parts[i], err = tx.part(tx.layout().GroupOf(ranges[i].From))
		if err != nil {
			return nil, err
		}
	}
	return parts, tx.openAll(parts)
}

// openAll opens the views of parts of one class. It asks other nodes about all of them at once.
func (tx *Tx) openAll(parts []*part) error {
	var closed []*part
	var groups []uint64
	for _, p := range parts {
		if p.view == nil && !slices.Contains(groups, p.group) {
			closed, groups = append(closed, p), append(groups, p.group)
		}
	}
	d := databaseOf(tx.db)
	if len(closed) > 1 && d.server == nil && !tx.blind {
		if tx.confirms() {
			if err := tx.confirm(groups...); err != nil {
				return err
			}
		}
		if err := tx.openFar(closed); err != nil {
			return err
		}
	}
	for _, p := range closed {
		if err := tx.open(p); err != nil {
			return err
		}
	}
	return nil
}

// openFar opens the views that other nodes keep. The parts are confirmed, if the transaction needs that.
func (tx *Tx) openFar(parts []*part) error {
	var far []*part
	for _, p := range parts {
		if _, here := databaseOf(tx.db).replica(p.group); !here {
			far = append(far, p)
		}
	}
	if len(far) < 2 {
		return nil
	}
	return tx.concurrently(len(far), func(ctx context.Context, i int) error { return tx.openView(ctx, far[i], false) })
}

// ReadQuorum implements twophase.World.
func (w *world) ReadQuorum(ctx context.Context, q host.QuorumRead) []host.Confirmed {
	if w.member != nil && w.version() < txn.VersionTables { // older builds do not answer
		return nil
	}
	inRAM := func(group uint64) bool { return txn.ClassOf(group).InRAM() }
	onDisk := func(group uint64) bool { return !inRAM(group) }
	if !slices.ContainsFunc(q.Needed, inRAM) || !slices.ContainsFunc(q.Needed, onDisk) {
		return w.readQuorumAt(ctx, w.engineOf(q.Needed[0]), q)
	}
	list := slices.Concat(w.readQuorumAt(ctx, &w.engine, q), w.readQuorumAt(ctx, &w.ram, q))
	for i := range list {
		list[i].Current = false // each host has its own moment
	}
	return list
}

// readQuorumAt is ReadQuorum for the groups of one engine.
func (d *database) readQuorumAt(ctx context.Context, e *engine, q host.QuorumRead) []host.Confirmed {
	if d.member == nil {
		return e.host().ReadQuorum(ctx, q)
	}
	unfit := func(group uint64) bool {
		s, ok := d.shards[group].(*spread)
		return !ok || s.engine != e || !s.readsHere() || s.isCutOff()
	}
	if slices.ContainsFunc(q.Needed, unfit) {
		q.Needed = slices.DeleteFunc(slices.Clone(q.Needed), unfit)
	}
	if len(q.Needed) == 0 {
		return nil
	}
	if q.AwaitOthers && slices.ContainsFunc(q.Others, unfit) { // a replica that is far behind would hold up each read
		q.Others = slices.DeleteFunc(slices.Clone(q.Others), unfit)
	}
	began := d.clock()
	list := e.host().ReadQuorum(ctx, q)
	for _, c := range list {
		if s, ok := d.shards[c.Group].(*spread); ok {
			s.asked(began)
		}
	}
	return list
}
