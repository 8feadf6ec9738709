// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Peek returns the committed state of the entity with the given key. found is false if no state is stored. Peek
// sees every turn that was acknowledged before the call. Work that has peeked at an entity and then changed it gets
// the same state in its retries. The caller owns the returned state.
//
// Peek does not start the entity, unless an earlier build has stored it without some of this build's fields. Its
// constructor then runs once, and the values that it gives those fields are stored. Fields that are not saved are zero.
//
// Like Keys, Count, Watch and indexes, Peek requires a kind that is stored in the database and whose state is a
// pointer. Otherwise it returns an error that matches [errors.ErrUnsupported].
//
// Peek calls a Restore method on a zero value, so a [Snapshotter] must set its defaults there. With [SavedEvery]
// and [SavedOnMove], the stored state lags behind the running entity.
func (k *Kind[S]) Peek(ctx context.Context, key string) (state S, found bool, err error) {
	r, err := k.reader(ctx)
	if err == nil {
		err = checkKey(k.d.name, key)
	}
	var stored storedState
	if err == nil {
		stored, err = r.peek(ctx, key)
		if err == nil {
			err = observeRead(ctx, k.entityName(key), reflect.ValueOf(struct{}{}), &stored, nil)
		}
	}
	var decoded decodedState
	if err == nil && stored.Exists {
		decoded, err = r.decode(ctx, stored)
	}
	if err != nil {
		return state, false, fmt.Errorf("place: peek %s: %w", k.entityName(key), err)
	}
	state, _ = decoded.value.(S)
	return state, stored.Exists, nil
}

// Keys returns an iterator over the keys of the stored entities that begin with prefix, in ascending order. It
// does not start any entity. The iteration stops after yielding an error.
//
// Keys reads one page at a time, and not a snapshot. A key that exists during the whole iteration is yielded once.
// A key that is created or deleted during it may or may not be yielded.
func (k *Kind[S]) Keys(ctx context.Context, prefix string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		r, err := k.reader(ctx)
		if err == nil {
			err = listAll(ctx, r, ops.KeysPage(prefix, ""), func(p store.Position) bool { return yield(p.Name, nil) })
		}
		if err != nil {
			yield("", fmt.Errorf("place: keys of %q: %w", k.d.name, err))
		}
	}
}

// Count returns the number of stored entities. It scans all of their rows, so it takes time proportional to the
// result.
func (k *Kind[S]) Count(ctx context.Context) (n int, err error) {
	r, err := k.reader(ctx)
	if err == nil {
		n, err = r.count(ctx)
	}
	if err != nil {
		return 0, fmt.Errorf("place: count %q: %w", k.d.name, err)
	}
	return n, nil
}

// reader reads the committed states of a kind: a *localKind on a member, and a clientKind elsewhere.
type reader interface {
	lister
	peek(ctx context.Context, key string) (storedState, error)
	count(ctx context.Context) (int, error)
	rows(ctx context.Context, q rowsQuery) (rowsPage, error)
	find(ctx context.Context, x store.IndexEntry) (key string, _ error)
	log(ctx context.Context, q store.LogQuery) (store.LogPage, error)
	export(ctx context.Context, w io.Writer) error
	declaration() *declaration
	decode(ctx context.Context, stored storedState) (decodedState, error)
	// holder returns the node of a key's shard.
	holder(ctx context.Context, key string) (banyan.Atom, error)
	subscriptions() *subscriptions
}

type lister interface {
	list(ctx context.Context, q store.Query) (store.Page, error)
}

func (k *entityKind) reader(ctx context.Context) (reader, error) {
	n := banyan.NodeOf(ctx)
	if n == nil {
		return nil, banyan.ErrNoNode
	}
	if err := k.d.checkReadable(); err != nil {
		return nil, err
	}
	if c := clientOf(n); c != nil {
		return clientKind{c, k.d}, nil
	}
	l, err := k.on(n)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (d *declaration) checkReadable() error {
	switch {
	case d.saving == unsaved:
		return fmt.Errorf("%w: the kind is not saved: remove place.Unsaved from its declaration", errors.ErrUnsupported)
	case len(d.stores) > 0:
		return fmt.Errorf("%w: the kind is saved in a place.Store, and not in the database", errors.ErrUnsupported)
	case d.state.Kind() != reflect.Pointer:
		return fmt.Errorf("%w: the constructor returns a %v: return a pointer", errors.ErrUnsupported, d.state)
	}
	return nil
}

const (
	firstPage = 256
	// indexGrace is how long a query waits for an index, which is incomplete for a moment while a new shard starts.
	indexGrace = 500 * time.Millisecond
)

// listAll calls yield for the rows of all pages, until that returns false.
func listAll(ctx context.Context, r lister, q store.Query, yield func(store.Position) bool) error {
	q.Limit = positiveOr(q.Limit, firstPage)
	for waited := time.Duration(0); ; {
		page, err := r.list(ctx, q)
		switch {
		case err != nil:
			return err
		case page.Incomplete > 0 && waited < indexGrace && backoff.Sleep(ctx, indexGrace/5):
			waited += indexGrace / 5
			continue
		case page.Incomplete > 0:
			return fmt.Errorf("%w: %d of %d shards are done", ErrIndexIncomplete, page.Shards-page.Incomplete, page.Shards)
		}
		for _, row := range page.Rows {
			if !yield(row) {
				return nil
			}
		}
		if !page.More {
			return nil
		}
		q.From, q.Limit = page.Next, min(8*q.Limit, store.MaxPage)
	}
}

// storedState is a state with the elements of its maps. It travels as a map, so it may gain fields.
type storedState struct {
	Exists  bool
	Version int
	Data    []byte
}

func expand(r store.Record, elements []store.Element) (storedState, error) {
	data, err := codec.Expand(r.Data, elements)
	return storedState{r.Exists, r.Version, data}, err
}

// decodedState is a state that no constructor has made.
type decodedState struct {
	value any
	saved savedState
}

// decodeState reads stored, if that exists, into a zero value. f is nil on a client, which does not know the history of
// the type.
func decodeState(ctx context.Context, d *declaration, f *format, stored storedState) (s decodedState, err error) {
	ptr := reflect.New(d.state.Elem())
	s.value = ptr.Convert(d.state).Interface()
	if f == nil {
		s.saved, err = openWithoutHistory(d, s.value)
	} else {
		s.saved, err = f.open(s.value, func(op func(context.Context) error) error { return op(ctx) })
	}
	if err == nil && stored.Exists {
		_, err = s.saved.load(stored.Version, stored.Data)
	}
	if err != nil {
		if _, restores := s.value.(Restorer); restores && strings.Contains(err.Error(), "panic") { // only a hint
			err = fmt.Errorf("%w (here Restore is called on a zero value, without the constructor)", err)
		}
		return s, codecError{fmt.Errorf("the stored state cannot be read: %w", err)}
	}
	return s, nil
}

func openWithoutHistory(d *declaration, state any) (savedState, error) {
	if own, ok := state.(snapshotter); ok {
		return &snapshotState{state: own}, nil
	}
	v := reflect.ValueOf(state)
	t, err := codec.StateType(v.Type())
	if err != nil {
		return nil, err
	}
	rules, err := t.Rules(d.droppedFromState(), nil)
	if err != nil {
		return nil, err
	}
	restorer, _ := state.(Restorer)
	return &fieldState{Tracker: t.New(v, rules), restorer: restorer, judge: func([]codec.Gap) error { return nil }}, nil
}

// record returns the stored record of a key, unless that has expired.
func (l *localKind) record(ctx context.Context, key string) (store.Record, []store.Element, error) {
	if err := l.kind.d.checkReadable(); err != nil {
		return store.Record{}, nil, err
	}
	r, elements, err := l.space.Peek(ctx, key)
	if l.expired(r) {
		return store.Record{}, nil, err
	}
	return r, elements, err
}

func (l *localKind) expired(r store.Record) bool {
	return l.p.clock.Expired(r.Expires(l.kind.d.expire), l.kind.d.expire)
}

func (l *localKind) declaration() *declaration { return l.kind.d }

// checkDeclared refuses the query of a client for an index that this node does not have.
func (l *localKind) checkDeclared(index string) error {
	if !slices.Contains(l.indexes, l.storedIndex(index)) {
		return unknownKindError(fmt.Sprintf("%s does not declare it; its indexes are %q", l.p.node.Name(), l.indexes))
	}
	return nil
}

func (l *localKind) peek(ctx context.Context, key string) (storedState, error) {
	r, elements, err := l.recordWithDefaults(ctx, key)
	if err != nil {
		return storedState{}, err
	}
	return expand(r, elements)
}

func (l *localKind) list(ctx context.Context, q store.Query) (store.Page, error) {
	if err := l.kind.d.checkReadable(); err != nil {
		return store.Page{}, err
	}
	q.Index = l.storedIndex(q.Index)
	return l.space.List(ctx, q)
}

func (l *localKind) count(ctx context.Context) (int, error) {
	if err := l.kind.d.checkReadable(); err != nil {
		return 0, err
	}
	return l.space.Count(ctx)
}

func (l *localKind) decode(ctx context.Context, stored storedState) (decodedState, error) {
	return decodeState(ctx, l.kind.d, l.format, stored)
}

func (l *localKind) holder(_ context.Context, key string) (banyan.Atom, error) {
	if node, ok := l.shardOf(key).whereIs(); ok && l.p.reaches(node) {
		return node, nil
	}
	return "", ErrNowhere
}

func (l *localKind) subscriptions() *subscriptions { return &l.p.watching }
