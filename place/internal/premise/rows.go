// SPDX-License-Identifier: Apache-2.0

package premise

import (
	"bytes"
	"context"
	"maps"
	"slices"
)

// edit is a change of the row of an entry. It has copies, because the store works without Run.mu.
type edit struct {
	e     *entry
	reply []byte
	// created and follower begin as those of the entry, and are set by the transaction.
	created  bool
	follower string
}

// Before stores the outcomes on which a send to a receiver may build. send is its id, or Untracked. After an error, it
// must not be sent.
func (r *Run) Before(ctx context.Context, to, send string) error {
	r.mu.Lock()
	isRetry := r.sends[send] == changed && send != Untracked
	if !isRetry {
		r.setState(send, pending)
	}
	idle := len(r.entries) == 0
	r.mu.Unlock()
	if idle || isRetry { // another run may need no retry, and so does not see what came between the tries
		return nil
	}
	unlock, err := r.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	r.mu.Lock()
	edits := slices.Concat(r.editsOf(&r.anywhere, send), r.editsOf(r.at(to), send))
	r.mu.Unlock()
	err = inChunks(edits, func(edits []*edit, ids []string) error {
		return r.store.Edit(ctx, ids, func(i int, stored Row) Row { return r.follow(edits[i], stored, send) })
	})
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range edits {
		c.e.follower, c.e.created = c.follower, c.created
		c.e.unstored = !bytes.Equal(c.e.reply, c.reply)
	}
	return nil
}

// editsOf returns what must be written before a send. With mu held.
func (r *Run) editsOf(l *list, send string) (edits []*edit) {
	l.unlinked = slices.DeleteFunc(l.unlinked, func(e *entry) bool {
		// The row of an answered follower leads on to later sends.
		e.isUnlinked = e.unstored || e.follower != Untracked && r.sends[e.follower] != answered
		return !e.isUnlinked
	})
	for _, e := range l.unlinked {
		polls := e.id == probeID(send) || e.id == replayID(send) // it does not build on itself
		if !polls && (e.unstored || e.follower != send) {
			edits = append(edits, &edit{e: e, reply: e.reply, created: e.created})
		}
	}
	return edits
}

// follow returns the row of an edit.
func (r *Run) follow(c *edit, stored Row, send string) Row {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.created = c.e.created || stored.Follower == ""
	row := Row{send, c.reply}
	if !c.created {
		row.Reply = stored.Reply
	}
	switch state := r.sends[stored.Follower]; {
	case stored.Follower == "", stored.Follower == send, state.isHarmless():
	case !c.created: // the follower in another run may have had an effect
		row.Follower = stored.Follower
	case state != undelivered: // two sends follow it at once
		row.Follower = Untracked
	}
	c.follower = row.Follower
	return row
}

// Release is called when the run has ended, and another may follow. It deletes the rows of the outcomes on which no run
// has built.
func (r *Run) Release(ctx context.Context) error {
	unlock, err := r.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	var lists [][]*edit
	r.mu.Lock()
	if r.pending == 0 { // else a goroutine may still have an effect
		for _, l := range append(slices.Collect(maps.Values(r.receivers)), &r.anywhere) {
			lists = append(lists, l.releasable())
		}
	}
	r.mu.Unlock()
	for _, edits := range lists {
		if err := r.release(ctx, edits); err != nil {
			return err
		}
	}
	return nil
}

// releasable returns nil if no send has followed any entry. With Run.mu held.
func (l *list) releasable() (edits []*edit) {
	if !slices.ContainsFunc(l.entries, func(e *entry) bool { return e.follower != "" }) {
		return nil
	}
	for _, e := range l.entries {
		edits = append(edits, &edit{e: e, created: e.created})
	}
	return edits
}

// release deletes the rows of one list, unless one of them leads to a send that may have had an effect.
func (r *Run) release(ctx context.Context, edits []*edit) error {
	isBuiltOn := false
	err := inChunks(edits, func(edits []*edit, ids []string) error {
		rows, err := r.store.Find(ctx, ids...)
		if err != nil {
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for i, c := range edits {
			c.follower = rows[i].Follower
			isOwn := c.created && c.follower == c.e.follower
			isBuiltOn = isBuiltOn || c.follower != "" && !isOwn && !r.sends[c.follower].isHarmless()
		}
		return nil
	})
	if err != nil || isBuiltOn {
		return err
	}
	// The oldest go first, so that those which an error leaves still lead to the end of the list.
	edits = slices.DeleteFunc(edits, func(c *edit) bool { return c.follower == "" })
	return inChunks(edits, func(edits []*edit, ids []string) error {
		return r.store.Edit(ctx, ids, func(i int, stored Row) Row {
			if stored.Follower != edits[i].follower { // a concurrent run has gone further
				return stored
			}
			return Row{}
		})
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

// inChunks calls f with as many edits as fit into one transaction, and the ids of their rows.
func inChunks(edits []*edit, f func(_ []*edit, ids []string) error) error {
	for len(edits) > 0 {
		var ids []string
		for size := 0; len(ids) < min(len(edits), editRows) && size < editSize; {
			next := edits[len(ids)]
			size += len(next.reply)
			ids = append(ids, next.e.id)
		}
		if err := f(edits[:len(ids)], ids); err != nil {
			return err
		}
		edits = edits[len(ids):]
	}
	return nil
}
