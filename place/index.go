// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/indexing"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

// KeyIndex finds the keys of entities by a value computed from their state. Create one with [Index], and pass it to
// [Entities] as an [Option].
type KeyIndex[V cmp.Ordered] struct{ x *index }

// Hit is one result of a [KeyIndex] query: the key of an entity and its indexed value.
type Hit[V cmp.Ordered] struct {
	Key   string `json:"key"`
	Value V      `json:"value"`
}

// index is a KeyIndex without its types.
type index struct {
	name string
	// id names its rows, with a generation: see index_change.go.
	// It has the sort of value, so that changing that builds a new index.
	id       string
	state    reflect.Type
	evaluate func(state any) (value string, listed bool)
	show     func(value string) string // of a unique one
	function string                    // see indexing.FunctionName
	// kinds has those that were declared with it. There are several if a program has two builds of one, as in a test.
	kinds []*entityKind
}

// Index declares an index on one value of an entity's state, for range queries that return keys. It applies to
// [Entities]. To list entities with their states in pages, use [IndexBy].
//
//	var inDebt = place.Index("debt", func(w *Wallet) (int64, bool) { return w.Cents, w.Cents < 0 })
//	var wallets = place.Entities("wallet", NewWallet, inDebt)
//
// The function of returns the value to index, and whether to include the entity. It runs in every turn that may
// change the state, and its result commits with the state. It must depend only on saved fields, and must not modify
// them. If it panics, or returns NaN or a string longer than 512 bytes, the turn fails.
//
// The kind must commit its turns in the database, as it does by default. It can have up to 16 indexes. Each index
// belongs to one kind, and needs a name of 1 to 64 bytes that is unique within that kind.
//
// An index that is added to a kind with stored entities is built in the background, from the states that
// [Kind.Peek] returns. Until it is complete, queries fail with [ErrIndexIncomplete]. The same happens if
// a new build changes what the function returns, as far as a sample of the stored states shows. If the change affects
// only a few of many entities, give the index a new name.
//
// The rows of an index that you remove stay until each entity is next written or deleted.
func Index[S any, V cmp.Ordered](name string, of func(S) (V, bool)) *KeyIndex[V] {
	x := &index{name: name, id: name + ":" + sortOf[V](), state: reflect.TypeFor[S]()}
	x.function = indexing.FunctionName(reflect.ValueOf(of))
	x.evaluate = func(state any) (string, bool) {
		v, listed := of(state.(S))
		if !listed {
			return "", false
		}
		if isNaN(v) {
			panic("the value is NaN")
		}
		return encodeOrdered(v), true
	}
	return &KeyIndex[V]{x}
}

func isNaN[V cmp.Ordered](v V) bool {
	r := reflect.ValueOf(v)
	return r.CanFloat() && math.IsNaN(r.Float())
}

func (k *KeyIndex[V]) apply(d *declaration) { k.x.addTo(d) }

func (x *index) addTo(d *declaration) {
	d.indexes = append(d.indexes, x)
	if !slices.Contains(d.given, "Index") {
		d.given = append(d.given, "Index")
	}
}

// Lookup returns an iterator over the entities whose indexed value equals v, in key order. It reads the index as
// [KeyIndex.Range] does.
func (k *KeyIndex[V]) Lookup(ctx context.Context, v V) iter.Seq2[Hit[V], error] {
	value := encodeOrdered(v)
	return k.query(ctx, store.Query{From: store.Position{Name: value}, To: value + "\x00", Bounded: true})
}

// Range returns an iterator over the entities whose indexed value is at least from and less than to, ordered by
// value and then by key. Iteration stops after an error.
//
// Like [Kind.Keys], Range reads one page at a time, so an entity whose value changes during the iteration may
// appear twice or not at all.
func (k *KeyIndex[V]) Range(ctx context.Context, from, to V) iter.Seq2[Hit[V], error] {
	return k.query(ctx, store.Query{From: store.Position{Name: encodeOrdered(from)}, To: encodeOrdered(to), Bounded: true})
}

// From returns an iterator over the entities whose indexed value is at least from. It is like [KeyIndex.Range]
// without an upper bound.
func (k *KeyIndex[V]) From(ctx context.Context, from V) iter.Seq2[Hit[V], error] {
	return k.query(ctx, store.Query{From: store.Position{Name: encodeOrdered(from)}})
}

func (k *KeyIndex[V]) query(ctx context.Context, q store.Query) iter.Seq2[Hit[V], error] {
	q.Index = k.x.id
	return func(yield func(Hit[V], error) bool) {
		r, err := readerAmong(ctx, k.x.kinds)
		if err == nil {
			err = listAll(ctx, r, q, func(p store.Position) bool { return yield(Hit[V]{p.Sub, decodeOrdered[V](p.Name)}, nil) })
		}
		if err != nil {
			yield(Hit[V]{}, fmt.Errorf("place: index %q: %w", k.x.name, err))
		}
	}
}

// readerAmong returns the reader of the one of several builds of a kind that the node of ctx has.
func readerAmong(ctx context.Context, kinds []*entityKind) (r reader, err error) {
	err = errors.New("no kind has it: pass it to place.Entities")
	for _, k := range kinds {
		r, err = k.reader(ctx)
		if !errors.Is(err, ErrNotStarted) {
			break
		}
	}
	return r, err
}

// sortOf names the encoding of V.
func sortOf[V cmp.Ordered]() string {
	switch v := reflect.ValueOf(*new(V)); {
	case v.CanInt():
		return "int"
	case v.CanUint():
		return "uint"
	case v.CanFloat():
		return "float"
	}
	return "string"
}

const signBit = 1 << 63

// encodeOrdered returns bytes that compare as the values do. Stored rows depend on it.
func encodeOrdered[V cmp.Ordered](value V) string {
	var bits uint64
	switch v := reflect.ValueOf(value); {
	case v.CanInt():
		bits = uint64(v.Int()) ^ signBit
	case v.CanUint():
		bits = v.Uint()
	case v.CanFloat() && v.Float() < 0:
		bits = ^math.Float64bits(v.Float())
	case v.CanFloat():
		bits = math.Float64bits(v.Float()) | signBit // -0 is 0
	default:
		return v.String()
	}
	return string(binary.BigEndian.AppendUint64(nil, bits))
}

func decodeOrdered[V cmp.Ordered](encoded string) (value V) {
	var b [8]byte
	copy(b[:], encoded)
	switch v, bits := reflect.ValueOf(&value).Elem(), binary.BigEndian.Uint64(b[:]); {
	case v.CanInt():
		v.SetInt(int64(bits ^ signBit))
	case v.CanUint():
		v.SetUint(bits)
	case v.CanFloat() && bits&signBit == 0:
		v.SetFloat(math.Float64frombits(^bits))
	case v.CanFloat():
		v.SetFloat(math.Float64frombits(bits ^ signBit))
	default:
		v.SetString(encoded)
	}
	return value
}

// checkIndexes refuses indexes that cannot work, and returns the ids of the others in order.
func (p *Placer) checkIndexes(k *entityKind) (ids []string, err error) {
	d := k.d
	for i, x := range d.indexes {
		switch {
		case indexing.CheckName(x.name) != nil:
			err = indexing.CheckName(x.name)
		case i >= indexing.MaxIndexes:
			err = fmt.Errorf("a kind can have %d indexes", indexing.MaxIndexes)
		case slices.ContainsFunc(d.indexes[:i], func(o *index) bool { return o.name == x.name }):
			err = errors.New("the kind has another index of that name")
		case slices.ContainsFunc(x.kinds, func(o *entityKind) bool { return o.d.name != d.name }):
			err = errors.New("it was passed to two kinds: declare one for each")
		case x.state != d.state:
			err = fmt.Errorf("its function takes a %v, but the state is a %v", x.state, d.state)
		case d.checkReadable() != nil:
			err = d.checkReadable()
		case !d.saving.gated():
			err = fmt.Errorf("it does not work with %s, because a turn that cannot be indexed must fail: remove that option", d.savingOption())
		}
		if err != nil {
			return nil, fmt.Errorf("index %q: %w", x.name, err)
		}
		ids = append(ids, x.id)
	}
	slices.Sort(ids)
	return ids, nil
}

// indexEntries evaluates the indexes on a state.
func (d *declaration) indexEntries(state any) (entries []store.IndexEntry, err error) {
	for _, x := range d.indexes {
		e, err := x.entry(state)
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func (x *index) entry(state any) (store.IndexEntry, error) {
	e := store.IndexEntry{Index: x.id}
	err := indexing.Evaluate(x.name, func() int {
		e.Value, e.Listed = x.evaluate(state)
		return len(e.Value)
	})
	return e, err
}

// completeIndexes saves the entries that the loaded record lacks. A state that cannot be indexed still starts, so that
// a message can correct it.
func (st *startup) completeIndexes(ctx context.Context) error {
	a := st.a
	r := *a.record
	if a.kind == nil || !r.Exists || r.Evaluated(a.kind.indexes) {
		return nil
	}
	if a.kind.lacksDefaults(r) { // the entries are committed with those
		return nil
	}
	stored, err := expand(r, st.elements)
	var decoded decodedState
	if err == nil {
		decoded, err = a.kind.decode(ctx, stored)
	}
	if err == nil {
		r.Index, err = a.kind.indexEntries(decoded.value)
	}
	if err != nil {
		a.reportUnindexed(err)
		return nil
	}
	r.Index = append(r.Index, a.foreignValues()...)
	if a.record.Evaluated([]string{a.kind.checked}) {
		r.Index = append(r.Index, store.IndexEntry{Index: a.kind.checked})
	}
	defer a.settleClaims()
	err = a.claimValues(ctx, a.record.Index, r.Index, true)
	if err == nil {
		err = st.saveWithoutProcess(r, store.Changes{})
	}
	if err != nil {
		return fmt.Errorf("place: %s: save index entries: %w", a.name, err)
	}
	return nil
}

func (a *activation) reportUnindexed(err error) {
	logqueue.Of(a.tenure.p.node).Error("entity cannot be indexed", "name", a.name, "error", err,
		"remedy", `the index stays incomplete: fix its function, or use "banyan entity set" or "banyan entity delete"`)
}

// foreignValues returns the record's values in the unique indexes of other builds. A commit that changes no stored
// field keeps their claims, because those builds may still run.
func (a *activation) foreignValues() (list []store.IndexEntry) {
	for _, x := range a.record.Index {
		if x.Unique() && a.d.indexByID(x.Index) == nil {
			list = append(list, x)
		}
	}
	return list
}

const (
	firstBackfillPause = 50 * time.Millisecond
	lastBackfillPause  = time.Minute
)

// backfill loads the records that lack entries of the kind's indexes, until none does. It also has missing defaults
// committed, because no sample can show whether an index that is complete depends on them.
func (w *wakeups) backfill(ctx context.Context) error {
	l := w.s.local
	lacking := false // a record of the current page lacks defaults
	outdated := func(r store.Record) bool {
		lacks := l.lacksDefaults(r)
		lacking = lacking || lacks
		return lacks || !r.Evaluated(l.indexes)
	}
	load := func(keys []string) {
		if !lacking {
			w.wake(ctx, keys)
			return
		}
		lacking = false
		for batch := range slices.Chunk(keys, defaultsWorkers) {
			if w.s.p.pressure.WakeUps.Wait(ctx.Done()) {
				_ = l.requestAllDefaults(ctx, batch) // the shard logs it, and the next pass tries again
			}
		}
	}
	for pass := 1; ; pass++ {
		missing, err := w.s.tenure.store.Backfill(ctx, outdated, load)
		if missing == 0 && err == nil || !backoff.Sleep(ctx, backoff.Nth(pass-1, firstBackfillPause, lastBackfillPause)) {
			return nil
		}
	}
}

func (s *remoteServer) Indexes(self *banyan.Self, kind string) ([]ops.IndexStatus, error) {
	return answerFor(s, self, kind, func(ctx context.Context, l *localKind) (list []ops.IndexStatus, err error) {
		for _, x := range l.kind.d.indexes {
			status, err := l.indexStatus(ctx, x)
			if err != nil {
				return nil, err
			}
			list = append(list, status)
		}
		return list, nil
	})
}

func (l *localKind) indexStatus(ctx context.Context, x *index) (ops.IndexStatus, error) {
	if !x.unique() {
		page, err := l.list(ctx, store.Query{Index: x.id, Bounded: true})
		return ops.IndexStatus{Name: x.name, Missing: page.Incomplete, Shards: page.Shards}, err
	}
	c, err := l.coverage(ctx)
	if err != nil || c.missing[x.id] == 0 {
		return ops.IndexStatus{Name: x.name}, err
	}
	return ops.IndexStatus{Name: x.name, Missing: c.missing[x.id], Shards: c.shards}, nil
}
