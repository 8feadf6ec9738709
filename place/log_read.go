// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/clone"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Page returns up to limit entries from the log of the entity with the given key. The limit must be between 1 and
// 1,000. A page has fewer entries if they would exceed 1 MiB. Page does not start the entity, and sees every turn
// that was acknowledged before the call.
//
// Pass "" as cursor for the first page. To continue, pass the returned next, or the Cursor of any entry. next is
// "" on the last page.
//
// Page returns [ErrInvalidPage] if the limit is out of range, or if the cursor belongs to another log or key, or
// comes from a database that is ahead of this one, as after a restore from a backup.
func (k *KeyLog[T]) Page(ctx context.Context, key, cursor string, limit int, order Order) (page []Logged[T], next string, err error) {
	r, q, err := k.l.query(ctx, key, cursor)
	var found store.LogPage
	q.Backward, q.Limit = order == Newest, limit
	if err == nil {
		err = checkLimit(limit)
	}
	if err == nil {
		found, err = readPage(ctx, r, q)
	}
	if err == nil {
		page, err = k.decodeAll(ctx, r, found.Entries)
	}
	if err != nil {
		return nil, "", fmt.Errorf("place: log %q of %q: %w", k.l.name, key, err)
	}
	if found.More {
		next = page[len(page)-1].Cursor
	}
	return page, next, nil
}

var errForeignCursor = fmt.Errorf("%w: %w", ErrInvalidPage, logs.ErrForeignCursor)

// readPage answers a query with the cursor of a user.
func readPage(ctx context.Context, r reader, q store.LogQuery) (store.LogPage, error) {
	q.Verify = true
	page, err := r.log(ctx, q)
	if err == nil && page.Foreign {
		err = errForeignCursor
	}
	return page, err
}

func checkLimit(limit int) error {
	if limit < 1 || limit > maxPageRows {
		return fmt.Errorf("%w: a page can have 1 to %d rows, not %d", ErrInvalidPage, maxPageRows, limit)
	}
	return nil
}

func checkLogCursor(kind, log, key, cursor string) error {
	if _, err := hex.DecodeString(cursor); err != nil || cursor != "" && len(cursor) != len(store.NewSeq(0, 0)) || cursor != strings.ToLower(cursor) {
		return fmt.Errorf("%w: the cursor is not one of a log", ErrInvalidPage)
	}
	if number := store.Seq(cursor); logs.Rekeyed(number, kind, log, key) != number {
		return fmt.Errorf("%w: the cursor is from another key or another log", ErrInvalidPage)
	}
	return nil
}

func (l *logType) query(ctx context.Context, key, cursor string) (reader, store.LogQuery, error) {
	r, err := readerAmong(ctx, l.kinds)
	if err == nil {
		kind := r.declaration().name
		err = errors.Join(checkKey(kind, key), checkLogCursor(kind, l.name, key, cursor))
	}
	return r, store.LogQuery{Log: l.name, Key: key, From: store.Seq(cursor)}, err
}

func (k *KeyLog[T]) decodeAll(ctx context.Context, r reader, entries []store.LogEntry) (list []Logged[T], err error) {
	list = make([]Logged[T], len(entries))
	for i, e := range entries {
		list[i], err = k.decode(ctx, r, e)
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (k *KeyLog[T]) decode(ctx context.Context, r reader, e store.LogEntry) (Logged[T], error) {
	logged := Logged[T]{Key: e.Key, Cursor: string(e.Seq), Time: micro(e.At).UTC(), Replaces: string(e.Replaces), Deletes: string(e.Deletes)}
	logged.ID = entryID(e)
	if e.Deletes != "" {
		return logged, nil
	}
	wait := func(f func(context.Context) error) error { return f(ctx) }
	err := k.l.decode(r, e, reflect.ValueOf(&logged.Entry).Elem(), wait)
	return logged, err
}

// decode reads an entry into the addressable v, by the rules of a state.
func (l *logType) decode(r reader, e store.LogEntry, v reflect.Value, wait blocking) (err error) {
	restores := false
	if local, ok := r.(*localKind); ok {
		s := local.format.logs[l]
		restores = s.restores
		var gaps []codec.Gap
		gaps, err = s.typ.UnmarshalEntry(e.Data, v, s.rules, s.earlier, restores)
		if err == nil {
			err = local.format.judgeGaps(s, gaps, wait)
		}
	} else { // a client does not know the history of the type
		restores = l.restores()
		err = l.decodeWithoutHistory(r.declaration(), e.Data, v)
	}
	if err == nil && restores {
		if v.Kind() != reflect.Pointer {
			v = v.Addr()
		}
		if !v.IsNil() {
			err = restore(v.Interface().(Restorer), 0, e.Data)
		}
	}
	if err != nil {
		return codecError{fmt.Errorf("the stored data is damaged, or does not fit this build: entry %s of %q: %w", e.Seq, e.Key, err)}
	}
	return nil
}

func (l *logType) decodeWithoutHistory(d *declaration, data []byte, v reflect.Value) error {
	t, err := codec.ValueType(l.entry)
	if err != nil {
		return err
	}
	rules, err := t.Rules(d.droppedUnder(l.name+":"), nil)
	if err != nil {
		return err
	}
	_, err = t.UnmarshalEntry(data, v, rules, nil, l.restores())
	return err
}

const lastPrefix = "last:"

// Last returns a cursor that makes [KeyLog.Follow] start with the n most recent entries. n must be between 0 and
// 1,000. With Last(0), Follow yields only new entries.
//
// A client has no cursor until its first entry, so it can miss entries if it reconnects before then. To rule that
// out, read a [KeyLog.Page] first, and follow from its newest cursor, or from "" if it is empty.
func Last(n int) string { return lastPrefix + strconv.Itoa(n) }

// Follow returns an iterator over the log of the entity with the given key. It yields the entries after cursor,
// and then waits for new entries and edits. Each is yielded once and in order, even across moves, node failures
// and shard splits. An edit may refer to an entry that the follower has not seen. The cursor is the Cursor of a
// [Logged], the result of [Last], or "" to start from the oldest entry.
//
// Follow does not start the entity. All followers of a key on a node share one copy of each new entry, and a slow
// follower holds one page in memory. A follower skips entries that were deleted more than five seconds before it
// reaches them. If entries expire or the entity is deleted, it gets [ErrGap].
//
// The iteration continues until the caller stops it or an error is yielded. The errors are those of [Kind.Watch],
// [ErrInvalidPage] for an invalid cursor, and [ErrGap].
//
// To stream a log to a browser:
//
//	cursor := cmp.Or(r.Header.Get("Last-Event-ID"), place.Last(20))
//	service.Stream(w, r, history.Follow(r.Context(), key, cursor))
func (k *KeyLog[T]) Follow(ctx context.Context, key, cursor string) iter.Seq2[Logged[T], error] {
	return func(yield func(Logged[T], error) bool) {
		r, f, err := k.l.follower(ctx, key, cursor)
		if err == nil {
			decode := k.sharedDecoder(ctx, r)
			f.Yield = func(e *logs.Shared) (bool, error) {
				logged, err := decode(e)
				return err == nil && yield(logged, nil), err
			}
			err = follow(ctx, r, f)
		}
		if err != nil {
			yield(Logged[T]{}, fmt.Errorf("place: follow log %q of %q: %w", k.l.name, key, err))
		}
	}
}

// sharedDecoder returns a function that decodes an entry once for all followers, and returns a copy.
func (k *KeyLog[T]) sharedDecoder(ctx context.Context, r reader) func(*logs.Shared) (Logged[T], error) {
	plan := clone.OfDecoded(k.l.entry)
	return func(e *logs.Shared) (logged Logged[T], err error) {
		logged, shared := e.Decoded.Load().(Logged[T])
		if !shared {
			logged, err = k.decode(ctx, r, e.LogEntry)
			if err != nil || plan == nil {
				return logged, err
			}
			e.Decoded.Store(logged)
		}
		logged.Entry, err = clone.Value(plan, logged.Entry)
		return logged, err
	}
}

func (l *logType) follower(ctx context.Context, key, cursor string) (r reader, f *logs.Follower, err error) {
	f = &logs.Follower{}
	if cursor == afterGap {
		cursor = ""
	}
	if count, fromEnd := strings.CutPrefix(cursor, lastPrefix); fromEnd {
		f.FromEnd, cursor = true, ""
		f.Last, err = strconv.Atoi(count)
		if err != nil || f.Last < 0 || f.Last > maxPageRows {
			return nil, nil, fmt.Errorf("%w: place.Last takes 0 to %d, not %.20q", ErrInvalidPage, maxPageRows, count)
		}
	}
	r, f.Query, err = l.query(ctx, key, cursor)
	f.Query.Gaps = true
	f.Read = func(ctx context.Context, q store.LogQuery) (store.LogPage, error) {
		return persist(ctx, func(ctx context.Context) (store.LogPage, error) { return r.log(ctx, q) })
	}
	return r, f, err
}

// follow feeds a follower from the subscription that the followers of a key share on a node.
func follow(ctx context.Context, r reader, f *logs.Follower) (err error) {
	id := watchedID{r.declaration(), f.Query.Key, f.Query.Log}
	tail := &tailSource{logs.Tail{Query: store.LogQuery{Log: id.log, Key: id.key, Gaps: f.Query.Gaps}, Read: f.Read}}
	if local, ok := r.(*localKind); ok {
		f.Memory = local.p.memory.Open("followers")
		tail.Memory = local.p.memory.Open("windows")
	}
	ended := r.subscriptions().watch(ctx, r, id, tail, func(v *version) (more bool) {
		more, err = f.CatchUp(ctx, v.window)
		return more
	})
	if errors.Is(err, logs.ErrForeignCursor) {
		return errForeignCursor
	}
	if errors.Is(err, logs.ErrGap) {
		return gapError{}
	}
	return errors.Join(ended, err)
}

// tailSource is the source of a subscription to a log.
type tailSource struct{ logs.Tail }

func (t *tailSource) read(ctx context.Context) (_ *version, more bool, _ error) {
	window, more, err := t.Advance(ctx)
	if window == nil {
		return nil, false, err
	}
	return &version{window: window}, more, nil
}

func (t *tailSource) extend(appended []store.LogEntry, asked time.Time) (*version, bool) {
	window, ok := t.Extend(appended, asked)
	if window == nil {
		return nil, ok
	}
	return &version{window: window}, true
}

func (t *tailSource) close() { t.Memory.Close() }

func (l *localKind) log(ctx context.Context, q store.LogQuery) (store.LogPage, error) {
	if err := l.kind.d.checkReadable(); err != nil {
		return store.LogPage{}, err
	}
	const entrySize = 1 << 10 // a guess: it bounds how many followers read at a time
	release, err := l.p.memory.Reserve(ctx, fmt.Sprint("logs of group ", l.space.GroupOf(q.Key)), q.Limit*entrySize)
	if err != nil {
		return store.LogPage{}, err
	}
	defer release()
	return l.space.Log(ctx, q)
}

func (k clientKind) log(ctx context.Context, q store.LogQuery) (store.LogPage, error) {
	if q.Gaps {
		return k.logWithGaps(ctx, q)
	}
	return ask(ctx, k.client, logQuery{Kind: k.d.name, Query: q}, patience)
}
