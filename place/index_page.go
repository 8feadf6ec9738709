// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/indexing"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { banyan.RegisterCall[rowsQuery]("") } // it may get fields

// Sortable is the constraint for the value of a [Column].
type Sortable interface {
	cmp.Ordered | ~bool | time.Time
}

// Column is a sort column or a filter of an index declared with [IndexBy]. Create one with [Asc], [Desc] or
// [Where].
type Column[S any] struct {
	columnType
	value  func(S) string
	filter func(S) bool
	// function is the name of the user's: see indexing.FunctionName.
	function string
}

type columnType struct {
	sort       string
	descending bool
}

// Asc returns a column for [IndexBy] that sorts entities by the given function's result, in ascending order.
func Asc[S any, V Sortable](of func(S) V) Column[S] { return columnOf(of, false) }

// Desc returns a column for [IndexBy] that sorts entities by the given function's result, in descending order.
func Desc[S any, V Sortable](of func(S) V) Column[S] { return columnOf(of, true) }

// Where returns a filter for [IndexBy]: the index includes only the entities for which listed returns true. A
// filter does not affect the order, and does not count as a column in the prefix of [PageIndex.Page].
func Where[S any](listed func(S) bool) Column[S] {
	return Column[S]{filter: listed, function: indexing.FunctionName(reflect.ValueOf(listed))}
}

func columnOf[S any, V Sortable](of func(S) V, descending bool) Column[S] {
	sort, _ := encodeColumn(reflect.ValueOf(*new(V)))
	t := columnType{sort, descending}
	return Column[S]{columnType: t, function: indexing.FunctionName(reflect.ValueOf(of)), value: func(state S) string {
		v := reflect.ValueOf(of(state))
		if v.CanFloat() && isNaN(v.Float()) {
			panic("the value is NaN")
		}
		_, encoded := encodeColumn(v)
		return t.directed(encoded)
	}}
}

// encodeColumn returns bytes that compare as the values do, and of which none is the prefix of another. Stored rows
// depend on it. sort is "" for a value that is not Sortable.
func encodeColumn(v reflect.Value) (sort, encoded string) {
	switch {
	case !v.IsValid():
	case v.CanInt():
		return "int", encodeOrdered(v.Int())
	case v.CanUint():
		return "uint", encodeOrdered(v.Uint())
	case v.CanFloat():
		return "float", encodeOrdered(v.Float())
	case v.Kind() == reflect.Bool && v.Bool():
		return "bool", "t"
	case v.Kind() == reflect.Bool:
		return "bool", "f"
	case v.Kind() == reflect.String:
		return "string", strings.ReplaceAll(v.String(), "\x00", "\x00\xff") + "\x00\x01"
	case v.Type() == reflect.TypeFor[time.Time]():
		t := v.Interface().(time.Time)
		return "time", encodeOrdered(t.Unix()) + string(binary.BigEndian.AppendUint32(nil, uint32(t.Nanosecond())))
	}
	return "", ""
}

func (t columnType) directed(encoded string) string {
	if !t.descending {
		return encoded
	}
	b := []byte(encoded)
	for i := range b {
		b[i] = ^b[i]
	}
	return string(b)
}

// PageIndex lists the entities of a kind in pages, sorted by one or more columns. Create one with [IndexBy], and
// pass it to [Entities] as an [Option].
type PageIndex[S any] struct {
	x       *index
	columns []columnType
}

// Row is one result of [PageIndex.Page]: the key of an entity and its committed state, as [Kind.Peek] returns it.
type Row[S any] struct {
	Key   string `json:"key"`
	State S      `json:"state"`
}

// IndexBy declares an index that lists entities with their states, in pages. It applies to [Entities]. Entities are
// sorted by the columns in the order given, and then by key.
//
//	var byDue = place.IndexBy("due",
//		place.Asc(func(a *Account) string { return a.Status }),
//		place.Desc(func(a *Account) int64 { return a.Due }))
//	var accounts = place.Entities("account", NewAccount, byDue)
//
//	rows, next, err := byDue.Page(ctx, "", 50, "open") // the first 50 accounts whose Status is "open"
//
// The column values of an entity can total 512 bytes. The rules of [Index] apply to the kind and to the column
// functions. Use Index only if you need to query a range of values.
//
// Changing the types or directions of the columns rebuilds the index. So does a change of their functions, as
// for Index.
func IndexBy[S any](name string, columns ...Column[S]) *PageIndex[S] {
	columns = slices.Clone(columns)
	p := &PageIndex[S]{x: &index{name: name, id: name + ":", state: reflect.TypeFor[S]()}}
	for _, c := range columns {
		p.x.function += c.function + " "
		if c.value == nil {
			continue
		}
		p.columns, p.x.id = append(p.columns, c.columnType), p.x.id+"+"+c.sort
		if c.descending {
			p.x.id += "-"
		}
	}
	p.x.evaluate = func(state any) (value string, listed bool) {
		if slices.ContainsFunc(columns, func(c Column[S]) bool { return c.filter != nil && !c.filter(state.(S)) }) {
			return "", false
		}
		for _, c := range columns {
			if c.value != nil {
				value += c.value(state.(S))
			}
		}
		return value, true
	}
	return p
}

func (p *PageIndex[S]) apply(d *declaration) { p.x.addTo(d) }

// Page returns up to limit entities in index order, and the cursor of the next page. It reads as [Kind.Peek] does.
// Pass "" as the cursor for the first page, and the previous call's next for each later one. next is "" after the
// last page.
//
// If prefix is given, Page returns only the entities whose leading columns equal those values. Each value must
// match its column's type: a string for a string column, a signed integer for a signed integer column, and so on.
//
// limit must be from 1 to 1,000. A page is cut short if its states exceed 4 MiB. An entity whose columns change
// between two pages may appear twice or not at all.
//
// Cursors are encrypted, so they reveal nothing to clients. A cursor is valid on every node, but only for the same
// index and prefix. Page returns [ErrInvalidPage] for an invalid cursor or limit, and [ErrIndexIncomplete] while
// the index is being built.
func (p *PageIndex[S]) Page(ctx context.Context, cursor string, limit int, prefix ...any) (rows []Row[S], next string, err error) {
	q := rowsQuery{Index: p.x.id, Cursor: cursor, Limit: limit}
	r, err := readerAmong(ctx, p.x.kinds)
	var search *indexSearch
	for i, value := range prefix {
		if given, ok := value.(indexSearch); ok {
			search = &given
			continue
		}
		sort, encoded := encodeColumn(reflect.ValueOf(value))
		if i >= len(p.columns) {
			err = fmt.Errorf("the prefix has %d values, and the index has %d columns", len(prefix), len(p.columns))
		} else {
			q.Prefix = append(q.Prefix, p.columns[i].directed(encoded)...)
			if sort != p.columns[i].sort {
				err = fmt.Errorf("value %d of the prefix is a %T, and its column has the type %s", i+1, value, p.columns[i].sort)
			}
		}
	}
	var page rowsPage
	if err == nil {
		q.Kind = r.declaration().name
		page, err = readRows(ctx, r, q, search)
	}
	rows = make([]Row[S], len(page.Keys))
	for i := 0; i < len(rows) && err == nil; i++ {
		var decoded decodedState
		decoded, err = r.decode(ctx, page.States[i])
		if err != nil {
			err = fmt.Errorf("key %q: %w", page.Keys[i], err)
		}
		rows[i].Key = page.Keys[i]
		rows[i].State, _ = decoded.value.(S)
	}
	if err != nil {
		return nil, "", fmt.Errorf("place: index %q: %w", p.x.name, err)
	}
	return rows, page.Next, nil
}

type rowsQuery struct {
	Kind, Index string
	Prefix      []byte
	Cursor      string
	Limit       int
}

type rowsPage struct {
	Keys   []string
	States []storedState
	Next   string
}

const (
	maxPageSize = 4 << 20
	// peekBatch bounds how far a page of large states exceeds maxPageSize while it is read.
	peekBatch = 64
)

func (m rowsQuery) Call(s *remoteServer, self *banyan.Self) (rowsPage, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (rowsPage, error) {
		if err := l.checkDeclared(m.Index); err != nil {
			return rowsPage{}, err
		}
		return l.rows(ctx, m)
	})
}

func (k clientKind) rows(ctx context.Context, q rowsQuery) (rowsPage, error) {
	return ask(ctx, k.client, q, patience)
}

func (l *localKind) rows(ctx context.Context, m rowsQuery) (page rowsPage, err error) {
	if err := checkLimit(m.Limit); err != nil {
		return page, err
	}
	q := store.Query{Index: m.Index, From: store.Position{Name: string(m.Prefix)}, To: prefixEnd(m.Prefix), Limit: m.Limit + 1}
	q.Bounded = q.To != ""
	if m.Cursor != "" {
		q.From, err = l.openCursor(ctx, m)
		if err != nil {
			return page, err
		}
	}
	var found []store.Position
	if err := listAll(ctx, l, q, func(p store.Position) bool { found = append(found, p); return len(found) <= m.Limit }); err != nil {
		return page, err
	}
	return l.loadRows(ctx, m, found, nil)
}

// loadRows reads the states of the first rows of found. If the page takes them all, the next one starts at rest, unless
// that is nil.
func (l *localKind) loadRows(ctx context.Context, m rowsQuery, found []store.Position,
	rest *store.Position) (page rowsPage, err error) {
	done, size := 0, 0
	for want := min(len(found), m.Limit); done < want && size < maxPageSize; {
		var keys []string
		for _, p := range found[done:min(done+peekBatch, want)] {
			keys = append(keys, p.Sub)
		}
		list, former, err := l.peekAll(ctx, keys)
		for i := 0; i < len(list) && err == nil && size < maxPageSize; i, done = i+1, done+1 {
			r, listed := list[i].Record, store.IndexEntry{Index: l.storedIndex(m.Index), Listed: true, Value: found[done].Name}
			err = list[i].Err
			// If its defaults have moved it, the page may not have its new place.
			moved := slices.Contains(former[i].Record.Index, listed) && listsUnder(r, listed.Index, m.Prefix)
			belongs := moved || slices.Contains(r.Index, listed)
			if err != nil || !belongs || l.expired(r) { // it has changed meanwhile
				continue
			}
			var state storedState
			state, err = expand(r, list[i].Elements)
			page.Keys, page.States, size = append(page.Keys, keys[i]), append(page.States, state), size+len(state.Data)
		}
		if err != nil {
			return rowsPage{}, err
		}
	}
	if done < len(found) {
		last := found[done-1]
		rest = &store.Position{Name: last.Name, Sub: last.Sub + "\x00"}
	}
	if rest != nil {
		page.Next, err = l.sealCursor(ctx, m, *rest)
	}
	return page, err
}

// listsUnder reports whether an index lists r by a value with the prefix.
func listsUnder(r store.Record, index string, prefix []byte) bool {
	return slices.ContainsFunc(r.Index, func(x store.IndexEntry) bool {
		return x.Index == index && x.Listed && strings.HasPrefix(x.Value, string(prefix))
	})
}

// prefixEnd returns the lowest string after all that have a prefix, or "" if there is none.
func prefixEnd(prefix []byte) string {
	for i, b := range slices.Backward(prefix) {
		if b != 0xff {
			return string(prefix[:i]) + string([]byte{b + 1})
		}
	}
	return ""
}

// cursorCipher also returns the data to which a cursor is bound.
func (l *localKind) cursorCipher(ctx context.Context, m rowsQuery) (cipher.AEAD, []byte, error) {
	secret, err := l.p.store.Secret(ctx)
	if err != nil {
		return nil, nil, err
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return aead, fmt.Appendf(nil, "%q %q %q", m.Kind, l.storedIndex(m.Index), m.Prefix), err
}

func (l *localKind) sealCursor(ctx context.Context, m rowsQuery, at store.Position) (string, error) {
	aead, scope, err := l.cursorCipher(ctx, m)
	if err != nil {
		return "", err
	}
	plain := append(append(binary.AppendUvarint(nil, uint64(len(at.Name))), at.Name...), at.Sub...)
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, plain, scope)), nil
}

func (l *localKind) openCursor(ctx context.Context, m rowsQuery) (at store.Position, _ error) {
	aead, scope, err := l.cursorCipher(ctx, m)
	if err != nil {
		return at, err
	}
	plain, err := base64.RawURLEncoding.DecodeString(m.Cursor)
	if err == nil {
		plain, err = aead.Open(nil, nil, plain, scope)
	}
	if err != nil {
		return at, fmt.Errorf("%w: the cursor is not one of this list", ErrInvalidPage)
	}
	in := store.Varints{Rest: plain}
	name := in.Bytes()
	return store.Position{Name: string(name), Sub: string(in.Rest)}, in.Err
}
