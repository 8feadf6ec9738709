// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { banyan.RegisterError("place.no_entry", ErrNoEntry) }

// Append adds an entry to the log of the calling entity. It must be called from a handler. The entry commits with
// the turn, which also stores the entity if it is new. An encoded entry can be up to 256 KiB.
//
// If Append returns an error, the turn fails, even if the handler ignores the error.
//
// Use [KeyLog.Add] only if you need the cursor of the entry, for example to edit it later.
func (k *KeyLog[T]) Append(self *banyan.Self, entry T) error {
	return k.l.write(self, "append to", func(w *turnWork) error { return w.appendEntry(k.l, reflect.ValueOf(&entry).Elem()) })
}

// Add is like [KeyLog.Append], but also returns the cursor of the new entry. If the turn runs again, it gets a
// different cursor.
//
// Prefer Append unless you need the cursor. Add blocks the consumers of the entity's shard until the turn has
// committed, so call it after any slow work.
func (k *KeyLog[T]) Add(self *banyan.Self, entry T) (cursor string, err error) {
	err = k.l.write(self, "append to", func(w *turnWork) error {
		if err := w.appendEntry(k.l, reflect.ValueOf(&entry).Elem()); err != nil {
			return err
		}
		number, err := w.numberEntries()
		cursor = string(number)
		return err
	})
	return cursor, err
}

// Get returns the entry at cursor in the log of the calling entity, including any changes made by the current
// turn. It must be called from a handler. It returns [ErrNoEntry] if the entry has been deleted or has expired,
// and [ErrInvalidPage] if the cursor does not identify an entry of this log.
func (k *KeyLog[T]) Get(self *banyan.Self, cursor string) (entry T, err error) {
	a, _ := hooks.Sender(self).(*activation)
	var stored store.LogEntry
	if a == nil {
		err = errors.New("call it from a handler of an entity, or use Page")
	} else {
		stored, err = a.work().findEntry(k.l, cursor)
	}
	if err == nil {
		wait := func(f func(context.Context) error) error { return aside(self, f) }
		err = k.l.decode(a.kind, stored, reflect.ValueOf(&entry).Elem(), wait)
	}
	if err != nil {
		var none T
		return none, fmt.Errorf("place: get from log %q: %w", k.l.name, err)
	}
	return entry, nil
}

// Replace replaces the content of the entry at cursor in the log of the calling entity. The entry keeps its
// cursor, time and position. When the turn commits, the old content is discarded, and followers and consumers
// receive a [Logged] with Replaces set.
//
// Like [KeyLog.Get], Replace returns [ErrNoEntry] or [ErrInvalidPage] if there is no entry at cursor. Any other
// error also fails the turn.
func (k *KeyLog[T]) Replace(self *banyan.Self, cursor string, entry T) error {
	return k.l.write(self, "replace in", func(w *turnWork) error {
		stored, err := w.findEntry(k.l, cursor)
		if err == nil {
			stored.Data, err = w.encodeEntry(k.l, reflect.ValueOf(&entry).Elem())
		}
		if err != nil {
			return err
		}
		return w.addLogEntries(stored, store.NewEdit(store.Replacement, stored, w.a.clock().Now().UnixMicro()))
	})
}

// Delete removes the entry at cursor from the log of the calling entity, even if a consumer has not processed it
// yet. When the turn commits, followers and consumers receive a [Logged] with Deletes set.
//
// Delete returns nil if the entry has already been deleted or has expired. Its other errors are those of
// [KeyLog.Replace].
func (k *KeyLog[T]) Delete(self *banyan.Self, cursor string) error {
	return k.l.write(self, "delete from", func(w *turnWork) error {
		stored, err := w.findEntry(k.l, cursor)
		if errors.Is(err, ErrNoEntry) {
			return nil
		} else if err != nil {
			return err
		}
		stored.Data, stored.Gone = nil, true
		edit := store.NewEdit(store.Deletion, stored, w.a.clock().Now().UnixMicro())
		return w.addLogEntries(stored, edit, store.DeletionMark(stored, k.l.keep > 0)) // it may be the cursor of a follower
	})
}

// write runs a change in the open turn, and fails the turn unless the error is about a cursor.
func (l *logType) write(self *banyan.Self, operation string, change func(*turnWork) error) error {
	a, err := writingTurn(self)
	if err == nil {
		err = change(a.work())
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("place: %s log %q: %w", operation, l.name, err)
	if a, _ := hooks.Sender(self).(*activation); a != nil && !isAny(err, ErrNoEntry, ErrInvalidPage) {
		a.work().refuseTurn(err)
	}
	return err
}

func (a *activation) checkLog(l *logType) error {
	switch {
	case a.kind == nil || a.format == nil || a.format.logs[l] == nil:
		return fmt.Errorf("%s does not have it: pass it to place.Entities", a.name)
	case a.saved == nil:
		return errors.New("a constructor runs at every wake-up: use the log in a handler")
	}
	return nil
}

func (w *turnWork) appendEntry(l *logType, v reflect.Value) error {
	if err := w.a.checkLog(l); err != nil {
		return err
	}
	data, err := w.encodeEntry(l, v)
	if err != nil {
		return err
	}
	return w.addLogEntries(store.LogEntry{Log: l.name, Key: w.a.key, At: w.a.clock().Now().UnixMicro(), Data: data,
		ID: w.newEntryID(l.name, v, data)})
}

func (w *turnWork) encodeEntry(l *logType, v reflect.Value) ([]byte, error) {
	limit := codec.Limit{Bytes: maxLogEntry, What: "the log entry"}
	data, err := w.a.format.logs[l].typ.AppendWithin(nil, v, limit)
	switch {
	case errors.Is(err, ErrStateTooLarge):
		return nil, err
	case err != nil:
		return nil, codecError{fmt.Errorf("%v cannot be saved: %w", v.Type(), err)}
	}
	return data, nil
}

func (w *turnWork) addLogEntries(entries ...store.LogEntry) error {
	size := 0
	for _, e := range entries {
		size += e.Size()
	}
	if !w.fits(size) {
		return fmt.Errorf("%w: the entries, edits, posts and jobs of one turn can have %d MiB, and each counts about 400 bytes "+
			"more: leave the rest to a later turn", ErrStateTooLarge, maxTurnItems>>20)
	}
	w.changes.Log = append(w.changes.Log, entries...)
	w.itemsSize += size
	return nil
}

// numberEntries gives the entries of the open turn their numbers before its commit, and returns the last.
func (w *turnWork) numberEntries() (store.Seq, error) {
	a, fresh := w.a, w.changes.Log[w.numbered:]
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.phase >= flushing { // nobody would release the reservation
		return "", banyan.ErrKilled
	}
	first := slices.IndexFunc(fresh, func(e store.LogEntry) bool { return e.Seq == "" })
	a.tenure.logbook.Reserve(fresh, a.reserved == nil)
	if a.reserved == nil {
		a.reserved = new(fresh[first].Seq)
	}
	w.numbered = len(w.changes.Log)
	w.reserves = true
	return fresh[len(fresh)-1].Seq, nil
}

// releaseNumbers ends the reservation of a turn that has not staged its entries.
func (a *activation) releaseNumbers() {
	a.mu.Lock()
	reserved := a.reserved
	a.reserved = nil
	a.mu.Unlock()
	if reserved != nil {
		a.tenure.logbook.Release(*reserved)
	}
}

// findEntry returns the entry with a cursor, as the open turn has left it so far.
func (w *turnWork) findEntry(l *logType, cursor string) (store.LogEntry, error) {
	a, number := w.a, store.Seq(cursor)
	if err := a.checkLog(l); err != nil {
		return store.LogEntry{}, err
	}
	if err := checkLogCursor(a.d.name, l.name, a.key, cursor); err != nil {
		return store.LogEntry{}, err
	}
	if cursor == "" {
		return store.LogEntry{}, fmt.Errorf("%w: the cursor is empty", ErrInvalidPage)
	}
	for _, e := range slices.Backward(w.changes.Log) { // the turn may have edited the entry, and its last edit counts
		if e.Seq != number || e.Log != l.name {
			continue
		}
		if e.Gone {
			return store.LogEntry{}, ErrNoEntry
		}
		return e, nil
	}
	if err := a.drain(); err != nil { // earlier turns may have changed it
		return store.LogEntry{}, err
	}
	var entry, edit *store.LogEntry
	err := aside(a.self, func(ctx context.Context) (err error) {
		entry, err = a.kind.logEntry(ctx, l.name, a.key, number)
		if err == nil && entry == nil { // only to tell a wrong cursor from a deleted entry
			edit, err = a.kind.logEntry(ctx, store.EditsOf(l.name), a.key, number)
		}
		return err
	})
	switch {
	case err != nil:
		return store.LogEntry{}, err
	case edit != nil:
		return store.LogEntry{}, fmt.Errorf("%w: the cursor is that of an edit: pass its Replaces", ErrInvalidPage)
	case entry == nil:
		return store.LogEntry{}, ErrNoEntry
	}
	return *entry, nil
}

// logEntry returns the stored entry with a number, or nil.
func (l *localKind) logEntry(ctx context.Context, log, key string, number store.Seq) (*store.LogEntry, error) {
	// A page excludes From, so read backward from just above the number.
	page, err := l.log(ctx, store.LogQuery{Log: log, Key: key, From: number + "\x00", Backward: true, Limit: 1})
	if err != nil || len(page.Entries) == 0 || page.Entries[0].Seq != number {
		return nil, err
	}
	return &page.Entries[0], nil
}
