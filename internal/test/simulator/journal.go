// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/place"
)

// This file has what programs do with the log of the accounts. check_logs.go has the oracles.

// entryAddress names an entry in the logs of all accounts.
type entryAddress struct{ key, cursor string }

// deleted is the revision of an entry that a reader knows to be deleted.
const deleted = -1

// revisions is what a reader has learned of the entries: the last turn that has replaced each, or deleted.
type revisions map[entryAddress]int

// learn keeps the latest, since a consumer may get an entry again.
func (r revisions) learn(got entry) {
	at := entryAddress{got.key, got.cursor}
	switch {
	case got.deletes != "":
		r[entryAddress{got.key, got.deletes}] = deleted
		return
	case got.replaces != "":
		at.cursor = got.replaces
	}
	if r[at] != deleted {
		r[at] = max(r[at], got.revision)
	}
}

func (a actor) appendEntry(e *effect, m Message) error {
	log := a.node.build.accounts
	if !e.op.has(Located) {
		return log.append(a.self, m)
	}
	cursor, err := log.add(a.self, m)
	if err == nil {
		a.state.core().Cursor = cursor
		a.node.w.locked(func() { e.entry = entryAddress{place.Key(a.self), cursor} })
	}
	return err
}

func (a actor) editEntry(e *effect) error {
	w, log, cursor := a.node.w, a.node.build.accounts, a.state.core().Cursor
	if cursor == "" || !w.plan.uses[journal] {
		return nil
	}
	w.locked(func() { e.entry = entryAddress{place.Key(a.self), cursor} })
	if e.op.Value == 0 {
		return log.remove(a.self, cursor)
	}
	old, err := log.revise(a.self, cursor, a.execution.id)
	if err == nil && old.from != a.execution.id && old.revision != a.execution.id { // else the turn has not committed yet
		w.locked(func() { w.checkEntry(old) })
	}
	return err
}

// consume sends the entries of a batch to another system, one after the other.
func (n *node) consume(ctx context.Context, batch []entry) error {
	if err := n.enter(); err != nil {
		return err
	}
	n.w.locked(func() { n.w.checkConsumerNotPaused() })
	for _, entry := range batch {
		if err := n.consumeEntry(ctx, entry); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) consumeEntry(ctx context.Context, entry entry) error {
	w := n.w
	if entry.isEdit() {
		w.locked(func() {
			w.checkEntry(entry)
			w.consumedRevisions.learn(entry)
		})
		return nil
	}
	w.locked(func() { w.entryTokens[entryAddress{entry.key, entry.cursor}] = entry.token })
	e, err := n.begin(entryRole, Message{Token: entry.token, From: originOf(entry.from)})
	if err != nil {
		return err
	}
	err = sleepFor(ctx, e.op.Takes)
	if err == nil {
		err = actor{node: n, ctx: ctx, execution: e, keyPrefix: entry.id}.performAll(e.op.Body, e.token)
	}
	if err == nil {
		err = n.conclude(ctx, e)
	}
	w.locked(func() {
		e.contextEnded = ctx.Err() != nil
		e.canceled = err != nil && isSplit(context.Cause(ctx))
	})
	w.finish(e, err)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkEntry(entry)
	w.consumedRevisions.learn(entry)
	if cursor, repeat := w.cursors[entry.identity()]; !repeat {
		w.cursors[entry.identity()] = entry.cursor
		w.consumed = append(w.consumed, entry)
	} else if cursor != entry.cursor {
		w.fail(wrongEntry, w.restoreFacts(), "%+v had the cursor %q before", entry, cursor)
	}
	return nil
}

// isSplit reports whether a batch was canceled because the consumer has sent something without a key.
func isSplit(cause error) bool {
	return cause != nil && strings.Contains(cause.Error(), "delivered again, one at a time")
}

// checkConsumerNotPaused is called when a batch begins. mu must be held.
func (w *world) checkConsumerNotPaused() {
	for _, p := range w.pauses {
		applies := (p.what == consumer || p.what == "") && w.pausedOnce(p.what)
		if applies && now() > p.from+announcement && now() < p.to && w.unharmed(p.from, now()) {
			w.fail(limitExceeded, []string{"pause", consumer}, "a batch began at %v, during a pause %v", now(), p)
		}
	}
}

// entryID tells the entries of committed turns apart, also those of one token before and after a restore.
type entryID struct {
	token token
	from  int
}

func (e entry) identity() entryID { return entryID{e.token, e.from} }

// checkEntry checks an entry that any reader has got. mu must be held.
func (w *world) checkEntry(got entry) {
	if got.deletes != "" {
		return
	}
	w.confirm(got.from, byMessage)
	w.confirm(got.revision, byMessage)
	by := w.execution(got.from)
	if op, _ := got.token.parts(); by == nil || by.process != account+"/"+got.key || got.amount != op {
		w.fail(wrongEntry, nil, "got %+v at %v, whose amount must equal the id of its op", got, now())
	}
}

var entryInJSON = regexp.MustCompile(`"(Key|Cursor)": ?"([^"]*)"`)

// tokenOfHeld returns the token of the entry that the dead letter of the consumer names. mu must be held.
func (w *world) tokenOfHeld(letter place.DeadLetter) token {
	var at entryAddress
	for _, field := range entryInJSON.FindAllStringSubmatch(letter.JSON, -1) {
		if field[1] == "Key" {
			at.key = field[2]
		} else {
			at.cursor = field[2]
		}
	}
	return w.entryTokens[at]
}

// checkLast compares the beginning of a follower that asks for the latest entries with the pages of a log.
func (o operator) checkLast(s *snapshot, key string, all []entry) error {
	const count = 2
	want := all[max(len(all)-count, 0):]
	if len(want) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(o.ctx, (12 * second).std())
	defer cancel()
	var got []entry
	for e, err := range o.node.build.accounts.follow(ctx, key, place.Last(count)) {
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		got = append(got, e)
		if len(got) == len(want) {
			break
		}
	}
	if !slices.Equal(got, want) {
		s.wrong = append(s.wrong, fmt.Sprintf("the last entries of %s are %+v for a follower, and %+v in its pages", key, got, want))
	}
	return nil
}
