// SPDX-License-Identifier: Apache-2.0

package premise

import (
	"context"
	"maps"
	"slices"
)

// edit is a change of the row of an entry. It has copies, because the store works without Run.mu.
type edit struct {
	e       *entry
	want    Row
	changed bool // want.Reply replaces the stored one
	wasOwn  bool
	// These are set by the transaction.
	follower string
	own      bool
}

// Before stores the outcomes on which a send to a receiver may build. send is its id, or Untracked. After an error, it
// must not be sent.
func (r *Run) Before(ctx context.Context, to, send string) error {
	r.mu.Lock()
	idle := len(r.entries) == 0
	r.mu.Unlock()
	if idle {
		return nil
	}
	unlock, err := r.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	r.mu.Lock()
	lists := []*list{&r.anywhere, r.at(to)}
	var edits []*edit
	for _, l := range lists {
		l.awaits = send
		edits = append(edits, l.edits(send)...)
	}
	r.mu.Unlock()

	err = r.apply(ctx, edits, func(c *edit, stored Row) Row {
		row := c.want
		c.own = c.wasOwn || stored.Follower == "" || r.isHarmless(stored.Follower)
		if !c.own && row.Follower != Untracked { // that follower may have had an effect
			row.Follower = stored.Follower
		}
		if stored.Follower != "" && (!c.own || !c.changed) {
			row.Reply = stored.Reply
		}
		c.follower = row.Follower
		return row
	})
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range edits {
		c.e.follower, c.e.own = c.follower, c.own
		c.e.changed = c.e.changed && !slices.Equal(c.e.reply, c.want.Reply)
		c.e.followed = true
	}
	for _, l := range lists {
		l.age()
	}
	return nil
}

// edits returns what must be written before a send. With Run.mu held.
func (l *list) edits(send string) (edits []*edit) {
	for i, e := range l.recent {
		follower := send
		if i < len(l.recent)-window {
			follower = Untracked
		}
		if (e.follower == follower || e.follower == Untracked) && !e.changed {
			continue
		}
		if e.id == probeID(send) || e.id == replayID(send) { // a call that polls does not build on itself
			continue
		}
		edits = append(edits, &edit{e: e, want: Row{follower, e.reply}, changed: e.changed, wasOwn: e.own})
	}
	return edits
}

// age moves the entries whose rows need no further edits out of recent. With Run.mu held.
func (l *list) age() {
	l.recent = slices.DeleteFunc(l.recent, func(e *entry) bool {
		e.isRecent = e.follower != Untracked || e.changed
		if !e.isRecent {
			l.older = append(l.older, e)
		}
		return !e.isRecent
	})
}

// Release is called when the run has failed. It deletes the rows of the outcomes on which nothing has been built.
func (r *Run) Release(ctx context.Context) error {
	unlock, err := r.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r.mu.Lock()
	var edits []*edit
	for _, l := range append(slices.Collect(maps.Values(r.receivers)), &r.anywhere) {
		if !r.harmless[l.awaits] {
			continue
		}
		for _, e := range slices.Concat(l.recent, l.older) {
			if e.own || r.harmless[e.follower] {
				edits = append(edits, &edit{e: e, follower: e.follower})
			}
		}
	}
	r.mu.Unlock()
	return r.apply(ctx, edits, func(c *edit, stored Row) Row {
		if stored.Follower != c.follower { // a concurrent run has gone further
			return stored
		}
		return Row{}
	})
}

func (r *Run) lock(ctx context.Context) (unlock func(), _ error) {
	select {
	case r.editing <- struct{}{}:
		return func() { <-r.editing }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *Run) isHarmless(send string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.harmless[send]
}

// apply makes edits in as many transactions as they need.
func (r *Run) apply(ctx context.Context, edits []*edit, change func(*edit, Row) Row) error {
	for len(edits) > 0 {
		var ids []string
		for size := 0; len(ids) < min(len(edits), editRows) && size < editSize; {
			next := edits[len(ids)]
			size += len(next.want.Reply)
			ids = append(ids, next.e.id)
		}
		if err := r.store.Edit(ctx, ids, func(i int, stored Row) Row { return change(edits[i], stored) }); err != nil {
			return err
		}
		edits = edits[len(ids):]
	}
	return nil
}
