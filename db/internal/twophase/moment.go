// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Moment lets open look at groups while nobody writes in any of them: what it finds is what was there at one
// moment, between the call and the return. Writers are held up for as long as that takes, and then go on. It is for
// readers who have found no such moment by themselves. A false held says that somebody lost patience meanwhile, and
// that it must be tried again.
func (c *Coordinator) Moment(ctx context.Context, groups []uint64, open func(ctx context.Context, group uint64, here bool) error) (held bool, err error) {
	id, err := c.newHold(ctx, groups)
	if err != nil {
		return false, err
	}
	began := c.Now()
	var all []uint64 // that may be held
	for next := groups; len(next) > 0 && err == nil; {
		all = append(all, next...)
		held, err = c.holdAll(ctx, next, id)
		if err != nil || !held {
			break
		}
		next, err = c.records(ctx, next, all)
	}
	if err == nil && held {
		err = c.Each(ctx, len(all), func(ctx context.Context, i int) error { return c.settled(ctx, all[i]) })
	}
	if err == nil && held {
		err = c.Each(ctx, len(groups), func(ctx context.Context, i int) error {
			s, err := c.Shard(groups[i])
			if err != nil {
				return err
			}
			here, err := c.Confirm(ctx, s)
			if err != nil {
				return err
			}
			return open(ctx, groups[i], here)
		})
	}
	whole, late := c.letGo(ctx, all, id)
	if err == nil {
		c.learn(id, c.Now().Sub(began))
	}
	if late != nil {
		c.Later(func(ctx context.Context) error { _, err := c.letGo(ctx, all, id); return err })
	}
	return held && whole && late == nil, surelyNot(err)
}

// holdAll holds groups. Even after an error each of them may be held.
func (c *Coordinator) holdAll(ctx context.Context, groups []uint64, id txn.Entry) (held bool, err error) {
	outs := make([]txn.Outcome, len(groups))
	err = c.Each(ctx, len(groups), func(ctx context.Context, i int) (err error) {
		e := id
		e.Record, e.Scans = groups[i], txn.Whole(groups[i])
		outs[i], err = c.proposeIn(ctx, groups[i], &e)
		return err
	})
	return err == nil && !slices.ContainsFunc(outs, func(o txn.Outcome) bool { return o.Verdict != txn.Prepared }), err
}

// records are the groups beyond those that are held in which it may be decided what is prepared in groups.
func (c *Coordinator) records(ctx context.Context, groups, held []uint64) (more []uint64, err error) {
	open := make([][]txn.Holder, len(groups))
	err = c.Each(ctx, len(groups), func(ctx context.Context, i int) (err error) { // in turn, the hold could expire
		open[i], err = c.prepared(ctx, groups[i])
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, h := range slices.Concat(open...) {
		if !slices.Contains(held, h.Record) && !slices.Contains(more, h.Record) {
			more = append(more, h.Record)
		}
	}
	return more, nil
}

// settled resolves what is prepared in a group and was decided elsewhere.
func (c *Coordinator) settled(ctx context.Context, group uint64) error {
	open, err := c.prepared(ctx, group)
	if err != nil {
		return err
	}
	return c.Each(ctx, len(open), func(ctx context.Context, i int) error {
		if open[i].Record == group { // a hold
			return nil
		}
		_, err := c.ask(ctx, open[i], group)
		return err
	})
}

// prepared are the transactions that are prepared in a group by now.
func (c *Coordinator) prepared(ctx context.Context, group uint64) ([]txn.Holder, error) {
	open, err := c.consult(ctx, group, &txn.Entry{Kind: txn.KindPrepare})
	return open.Holders, err
}

// letGo ends a hold. It is whole if nobody else has ended it in any of the groups before.
func (c *Coordinator) letGo(ctx context.Context, groups []uint64, id txn.Entry) (whole bool, err error) {
	outs := make([]txn.Outcome, len(groups))
	err = c.Each(ctx, len(groups), func(ctx context.Context, i int) (err error) {
		outs[i], err = c.resolve(ctx, groups[i], txn.Holder{Session: id.Session, Seq: id.Seq}, true)
		return err
	})
	if err == nil {
		c.Numbers.end(id.Seq)
	}
	return err == nil && !slices.ContainsFunc(outs, func(o txn.Outcome) bool { return o.Verdict != txn.Committed }), err
}
