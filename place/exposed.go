// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/place/internal/store"
)

// exposable is a declaration that service.Expose accepts.
type exposable interface {
	operations() ([]exposed.Operation, error)
}

// Operations returns what a job type, kind, log or index offers. For any other value it returns nil.
func (internals) Operations(declaration any) ([]exposed.Operation, error) {
	if d, ok := declaration.(exposable); ok {
		return d.operations()
	}
	return nil, nil
}

func (j *Job[T]) operations() ([]exposed.Operation, error) {
	enqueue := func(ctx context.Context, r exposed.Request) (any, error) {
		opts := []PostOption{After(r.Delay)}
		if r.Key != "" {
			opts = append(opts, Named(r.Key))
		}
		if r.Urgent {
			opts = append(opts, Urgent())
		}
		if r.Once == "" {
			return nil, j.Enqueue(ctx, *r.Value.(*T), opts...)
		}
		return nil, j.EnqueueOnce(ctx, Once(r.Once), *r.Value.(*T), opts...)
	}
	cancel := func(ctx context.Context, r exposed.Request) (any, error) {
		if r.Once == "" {
			return nil, j.Cancel(ctx, r.Key)
		}
		// A copy of the request that arrives late must not cancel a later job of that name.
		return nil, j.sendToDesk(ctx, store.Item{}, named(r.Key), nil, Once(r.Once))
	}
	return []exposed.Operation{
		{ID: exposed.ID{Verb: exposed.Enqueue, Name: j.d.name}, In: j.arg, Run: enqueue},
		{ID: exposed.ID{Verb: exposed.CancelJob, Name: j.d.name}, Run: cancel},
	}, nil
}

func (k *Kind[S]) operations() ([]exposed.Operation, error) {
	if err := k.d.checkReadable(); err != nil {
		return nil, err
	}
	view := viewOf(k.d.state)
	peek := func(ctx context.Context, r exposed.Request) (any, error) {
		state, _, err := k.Peek(ctx, r.Key)
		return view.of(state), err
	}
	// It waits until the state has another digest than the cursor.
	watch := func(ctx context.Context, r exposed.Request) (any, error) {
		var next exposed.Watched
		err := k.watch(ctx, r.Key, func(from reader, v *stateVersion) (bool, error) {
			if v.digest() == r.Cursor {
				return true, nil
			}
			decoded, err := v.decode(ctx, from)
			if err == nil {
				next = exposed.Watched{State: view.of(decoded.value), Cursor: v.digest()}
			}
			return false, err
		})
		return next, err
	}
	return []exposed.Operation{
		{ID: exposed.ID{Verb: exposed.Peek, Name: k.d.name}, Out: view.typ, Run: peek},
		{ID: exposed.ID{Verb: exposed.Watch, Name: k.d.name}, Out: view.typ, Run: watch},
	}, nil
}

// digest is the same on all nodes.
func (s storedState) digest() string {
	h := sha256.New()
	fmt.Fprintln(h, s.Exists, s.Version)
	h.Write(s.Data)
	return hex.EncodeToString(h.Sum(nil)[:16])
}

func exposedEntryOf[T any](e Logged[T]) exposed.Entry[T] {
	out := exposed.Entry[T]{Cursor: e.Cursor, Time: e.Time, Replaces: e.Replaces, Deletes: e.Deletes, ID: e.ID}
	if e.Deletes == "" {
		out.Entry = &e.Entry
	}
	return out
}

var errNoKind = errors.New("it is not an option of any kind: pass it to place.Entities")

func (k *KeyLog[T]) operations() ([]exposed.Operation, error) {
	if len(k.l.kinds) == 0 {
		return nil, errNoKind
	}
	page := func(ctx context.Context, r exposed.Request) (any, error) {
		order := Oldest
		if r.Newest {
			order = Newest
		}
		entries, next, err := k.Page(ctx, r.Key, r.Cursor, r.Limit, order)
		rows := exposed.Rows[exposed.Entry[T]]{Next: next}
		for _, e := range entries {
			rows.Rows = append(rows.Rows, exposedEntryOf(e))
		}
		return rows, err
	}
	follow := func(ctx context.Context, r exposed.Request) (any, error) {
		return k.nextEntries(ctx, r.Key, r.Cursor)
	}
	kind := k.l.kinds[0].d.name
	out := reflect.TypeFor[exposed.Rows[exposed.Entry[T]]]()
	return []exposed.Operation{
		{ID: exposed.ID{Verb: exposed.PageLog, Name: kind, Part: k.l.name}, Out: out, Run: page},
		{ID: exposed.ID{Verb: exposed.Follow, Name: kind, Part: k.l.name}, Out: out, Run: follow},
	}, nil
}

const (
	maxFollowBatch = 64
	// followLinger is how long a batch waits for more entries. Follow does not say whether it has any.
	followLinger = time.Millisecond
)

// nextEntries waits for the entries after a cursor, and returns the first of them.
func (k *KeyLog[T]) nextEntries(ctx context.Context, key, cursor string) (batch []exposed.Entry[T], _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for e, err := range k.Follow(ctx, key, cursor) {
		if err != nil && len(batch) == 0 {
			return nil, err
		} else if err != nil { // the next request gets it, unless it is the end of the linger
			break
		}
		batch = append(batch, exposedEntryOf(e))
		if len(batch) == 1 {
			time.AfterFunc(followLinger, cancel)
		}
		if len(batch) == maxFollowBatch {
			break
		}
	}
	return batch, nil
}

func (p *PageIndex[S]) operations() ([]exposed.Operation, error) {
	if len(p.x.kinds) == 0 {
		return nil, errNoKind
	}
	kind := p.x.kinds[0].d
	if err := kind.checkReadable(); err != nil {
		return nil, err
	}
	view := viewOf(kind.state)
	page := func(ctx context.Context, r exposed.Request) (any, error) {
		prefix, _ := r.Value.([]any)
		for i := range min(len(prefix), len(p.columns)) {
			prefix[i] = p.columns[i].converted(prefix[i])
		}
		rows, next, err := p.Page(ctx, r.Cursor, r.Limit, prefix...)
		found := exposed.Rows[exposed.Listed]{Next: next}
		for _, row := range rows {
			found.Rows = append(found.Rows, exposed.Listed{Key: row.Key, State: view.of(row.State)})
		}
		return found, err
	}
	id := exposed.ID{Verb: exposed.Page, Name: kind.name, Part: p.x.name}
	return []exposed.Operation{{ID: id, Out: view.typ, Run: page}}, nil
}

// converted gives an integer the type of its column, because Erlang has only one.
func (t columnType) converted(value any) any {
	n, isInteger := value.(int)
	switch {
	case isInteger && t.sort == "uint" && n >= 0:
		return uint64(n)
	case isInteger && t.sort == "float":
		return float64(n)
	}
	return value
}
