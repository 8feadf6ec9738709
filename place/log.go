// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// KeyLog is a list of entries for each key of a kind. It is an [Option] of [Entities]. See [Log].
type KeyLog[T any] struct{ l *logType }

// logType is a KeyLog without its type.
type logType struct {
	name  string
	entry reflect.Type
	keep  time.Duration // 0: for ever
	kinds []*entityKind // as for an index
}

// Logged is an entry of a log.
type Logged[T any] struct {
	Key string `json:"key"`
	// Cursor identifies the entry within the log of its key. Later entries have greater cursors.
	Cursor string    `json:"cursor"`
	Time   time.Time `json:"time"` // of the call of Append
	Entry  T         `json:"entry"`
}

// LogCursor returns Cursor. service.Stream sends it as the id of the event.
func (e Logged[T]) LogCursor() string { return e.Cursor }

// LogOption changes a [Log].
type LogOption struct{ keep time.Duration }

// Keep deletes the entries of a log some time after they have reached this age, but not before its consumers have had
// them. Without it they stay as long as their entity.
func Keep(d time.Duration) LogOption { return LogOption{d} }

// Order is the direction of [KeyLog.Page].
type Order uint8

// The page begins with the oldest or the newest entry.
const (
	Oldest Order = iota
	Newest
)

const (
	maxLogs     = 16
	maxLogEntry = 256 << 10
	maxPageRows = 1000
)

// Log declares a log for each entity of a kind. Pass it to [Entities], which must be [Transactional] or [Saved]:
//
//	var history = place.Log[Entry]("history", place.Keep(90*24*time.Hour))
//	var accounts = place.Entities("account", NewAccount, place.Transactional(), history)
//
// Entries commit with their turn, are not loaded when the entity wakes, and are deleted with it. They are stored as
// states are, and T changes between releases by the same rules; in [Drop], its paths begin with the name and a colon.
func Log[T any](name string, opts ...LogOption) *KeyLog[T] {
	l := &logType{name: name, entry: reflect.TypeFor[T]()}
	for _, o := range opts {
		l.keep = o.keep
	}
	return &KeyLog[T]{l}
}

func (k *KeyLog[T]) apply(d *declaration) {
	if d.logs = append(d.logs, k.l); !slices.Contains(d.given, "Log") {
		d.given = append(d.given, "Log")
	}
}

func validName(name string) error {
	if name == "" || len(name) > maxIndexName || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("invalid name: use 1 to %d bytes of text", maxIndexName)
	}
	return nil
}

// checkLogs refuses logs that cannot work, and returns the types of the others.
func (d *declaration) checkLogs(owner string) (map[*logType]*storedType, error) {
	found := map[*logType]*storedType{}
	for i, l := range d.logs {
		s := &storedType{key: store.SchemaKey{Owner: owner, Part: "log " + l.name}, prefix: l.name + ":",
			title: fmt.Sprintf("log %q (%v)", l.name, l.entry)}
		s.dropped = d.droppedUnder(s.prefix)
		var err error
		switch s.typ, err = codec.ValueType(l.entry); {
		case err != nil:
			err = fmt.Errorf("its entries cannot be saved: %w", err)
		case validName(l.name) != nil:
			err = validName(l.name)
		case i >= maxLogs:
			err = fmt.Errorf("a kind can have %d logs", maxLogs)
		case slices.ContainsFunc(d.logs[:i], func(o *logType) bool { return o.name == l.name }):
			err = errors.New("the kind has another log of that name")
		case slices.ContainsFunc(l.kinds, func(o *entityKind) bool { return o.d.name != d.name }):
			err = errors.New("it was passed to two kinds: declare one for each")
		case l.keep < 0:
			err = errors.New("the duration of Keep is negative")
		default:
			err = errors.Join(slices.Concat(s.typ.Lossy, s.typ.Unregistered())...)
		}
		if found[l] = s; err != nil {
			return nil, fmt.Errorf("log %q: %w", l.name, err)
		}
	}
	return found, nil
}

// Append adds an entry of up to 256 KiB to the log of the calling entity, and stores the entity if it is new. If it
// fails, so does the turn, even if the handler ignores the error.
func (k *KeyLog[T]) Append(self *banyan.Self, entry T) error {
	a, err := writingTurn(self)
	if err == nil {
		err = a.work().appendEntry(k.l, reflect.ValueOf(&entry).Elem())
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("place: append to log %q: %w", k.l.name, err)
	if a, _ := hooks.Sender(self).(*activation); a != nil {
		a.work().refuseTurn(err)
	}
	return err
}

func (w *turnWork) appendEntry(l *logType, v reflect.Value) error {
	a := w.a
	switch {
	case a.kind == nil || a.format == nil || a.format.logs[l] == nil:
		return fmt.Errorf("%s does not have it: pass it to place.Entities", a.name)
	case a.saved == nil:
		return errors.New("a constructor runs at every wake-up: append from a handler")
	}
	data, err := a.format.logs[l].typ.Marshal(v)
	e := store.LogEntry{Log: l.name, Key: a.key, At: a.clock().Now().UnixMicro(), Data: data}
	switch {
	case err != nil:
		return codecError{fmt.Errorf("%v cannot be saved: %w", v.Type(), err)}
	case len(data) > maxLogEntry:
		return fmt.Errorf("%w: the entry has %d bytes, and the limit is %d", ErrStateTooLarge, len(data), maxLogEntry)
	case !w.fits(e.Size()):
		return fmt.Errorf("%w: the entries, posts and jobs of one turn can have %d MiB, and each counts about 400 bytes more: "+
			"append the rest in a later turn", ErrStateTooLarge, maxTurnItems>>20)
	}
	w.addLogEntry(e)
	return nil
}

// Page returns up to limit entries of the log of a key: at most 1,000, and fewer if they exceed 1 MiB. It starts no
// process, and sees every turn that was acknowledged before it began. cursor is "" for the first page, and then the
// next of the one before, or the Cursor of an entry. next is "" if there are no more.
func (k *KeyLog[T]) Page(ctx context.Context, key, cursor string, limit int, order Order) (page []Logged[T], next string, err error) {
	r, q, err := k.l.query(ctx, key, cursor)
	var found store.LogPage
	if q.Backward, q.Limit = order == Newest, limit; err == nil {
		err = checkLimit(limit)
	}
	if err == nil {
		found, err = r.log(ctx, q)
	}
	if err == nil {
		page, err = k.decode(r, found.Entries)
	}
	if err != nil {
		return nil, "", fmt.Errorf("place: log %q of %q: %w", k.l.name, key, err)
	}
	if found.More {
		next = page[len(page)-1].Cursor
	}
	return page, next, nil
}

func checkLimit(limit int) error {
	if limit < 1 || limit > maxPageRows {
		return fmt.Errorf("%w: a page can have 1 to %d rows, not %d", ErrInvalidPage, maxPageRows, limit)
	}
	return nil
}

func checkLogCursor(cursor string) error {
	if _, err := hex.DecodeString(cursor); err != nil || cursor != "" && len(cursor) != len(store.NewSeq(0, 0)) || cursor != strings.ToLower(cursor) {
		return fmt.Errorf("%w: the cursor is not one of a log", ErrInvalidPage)
	}
	return nil
}

func (l *logType) query(ctx context.Context, key, cursor string) (reader, store.LogQuery, error) {
	r, err := readerAmong(ctx, l.kinds)
	if err == nil {
		err = errors.Join(checkKey(r.declaration().name, key), checkLogCursor(cursor))
	}
	return r, store.LogQuery{Log: l.name, Key: key, From: store.Seq(cursor)}, err
}

func (k *KeyLog[T]) decode(r reader, entries []store.LogEntry) ([]Logged[T], error) {
	list := make([]Logged[T], len(entries))
	for i, e := range entries {
		list[i] = Logged[T]{Key: e.Key, Cursor: string(e.Seq), Time: micro(e.At).UTC()}
		if err := k.l.decode(r, e, reflect.ValueOf(&list[i].Entry)); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (l *logType) decode(r reader, e store.LogEntry, ptr reflect.Value) (err error) {
	if local, ok := r.(*localKind); ok {
		s := local.format.logs[l]
		err = s.typ.UnmarshalWhole(e.Data, ptr.Elem(), s.rules, s.earlier)
	} else {
		err = decodeItem(e.Data, ptr)
	}
	if err != nil {
		return codecError{fmt.Errorf("the stored data is damaged, or does not fit this build: entry %s of %q: %w", e.Seq, e.Key, err)}
	}
	return nil
}

// Follow yields the entries of a key that come after a cursor, or all if that is "", and then each new one: once, in
// order, and through moves, failures and splits. It starts no process. A slow reader holds one page in memory; entries
// that are deleted before it gets to them are skipped.
//
// The sequence ends only with an error, as that of [Kind.Watch] does. To serve it to a browser:
//
//	service.Stream(w, r, history.Follow(r.Context(), key, r.Header.Get("Last-Event-ID")))
func (k *KeyLog[T]) Follow(ctx context.Context, key, cursor string) iter.Seq2[Logged[T], error] {
	return func(yield func(Logged[T], error) bool) {
		r, q, err := k.l.query(ctx, key, cursor)
		if err == nil {
			err = follow(ctx, r, q, func(e store.LogEntry) (bool, error) {
				list, err := k.decode(r, []store.LogEntry{e})
				return err == nil && yield(list[0], nil), err
			})
		}
		if err != nil {
			yield(Logged[T]{}, fmt.Errorf("place: follow log %q of %q: %w", k.l.name, key, err))
		}
	}
}

// follow feeds a logs.Follower from the subscription that the followers of a key share on a node.
func follow(ctx context.Context, r reader, q store.LogQuery, yield func(store.LogEntry) (more bool, _ error)) (err error) {
	f := logs.Follower{Query: q, Yield: yield, Read: func(q store.LogQuery) (store.LogPage, error) {
		return persist(ctx, func(ctx context.Context) (store.LogPage, error) { return r.log(ctx, q) })
	}}
	ended := r.subscriptions().watch(ctx, tailReader{r, q.Log}, watchedID{r.declaration(), q.Key, q.Log}, func(v *version) (more bool) {
		more, err = f.CatchUp(v.state.(store.LogPage))
		return more
	})
	return errors.Join(ended, err)
}

// tailReader presents the latest entries of a log to a subscription, as if they were a state.
type tailReader struct {
	reader
	name string
}

func (r tailReader) peek(ctx context.Context, key string) (storedState, error) {
	page, err := r.log(ctx, store.LogQuery{Log: r.name, Key: key, Backward: true, Limit: logs.TailSize})
	if err != nil {
		return storedState{}, err
	}
	slices.Reverse(page.Entries)
	data, err := etf.Marshal(page)
	return storedState{Exists: true, Data: data}, err
}

func (tailReader) decode(_ context.Context, stored storedState) (decodedState, error) {
	var page store.LogPage
	err := etf.Unmarshal(stored.Data, &page)
	return decodedState{value: page}, err
}

func (l *localKind) log(ctx context.Context, q store.LogQuery) (store.LogPage, error) {
	if err := l.checkReadable(); err != nil {
		return store.LogPage{}, err
	}
	return l.space.Log(ctx, q)
}

func (k clientKind) log(ctx context.Context, q store.LogQuery) (store.LogPage, error) {
	return ask(ctx, k.client, logQuery{Kind: k.d.name, Query: q}, patience)
}
