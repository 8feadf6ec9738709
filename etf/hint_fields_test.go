// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	_ "time/tzdata"
	"unique"

	"github.com/banyan-go/banyan/internal/clone"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/typereg"
)

// option is an optional value, as libraries have it.
type option[T any] struct {
	value T
	set   bool
}

func some[T any](v T) option[T] { return option[T]{v, true} }

func (o option[T]) MarshalJSON() ([]byte, error) {
	if !o.set {
		return []byte("null"), nil
	}
	return json.Marshal(o.value)
}

func (o *option[T]) UnmarshalJSON(data []byte) error {
	o.set = string(data) != "null"
	return json.Unmarshal(data, &o.value)
}

// decimal has a text without trailing zeros.
type decimal struct {
	digits *big.Int
	scale  uint8
}

func (d decimal) MarshalText() ([]byte, error) {
	if d.digits == nil {
		return []byte("0/1"), nil
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(d.scale)), nil)
	return []byte(new(big.Rat).SetFrac(d.digits, unit).String()), nil
}

func (d *decimal) UnmarshalText(text []byte) error {
	var n, unit int64
	if _, err := fmt.Sscanf(string(text), "%d/%d", &n, &unit); err != nil || unit <= 0 {
		return errors.New("invalid decimal")
	}
	for d.scale = 0; n%unit != 0 && d.scale < 9; d.scale++ {
		n *= 10
	}
	d.digits = big.NewInt(n / unit)
	return nil
}

// stamps marshals its elements in the order of the map.
type stamps struct{ at map[time.Time]struct{} }

func (s stamps) MarshalJSON() ([]byte, error) {
	var list []time.Time
	for at := range s.at {
		list = append(list, at)
	}
	return json.Marshal(list)
}

func (s *stamps) UnmarshalJSON(data []byte) error {
	var list []time.Time
	err := json.Unmarshal(data, &list)
	s.at = map[time.Time]struct{}{}
	for _, at := range list {
		s.at[at] = struct{}{}
	}
	return err
}

// labeled has a field that only its unmarshaler can set.
type labeled[T any] struct {
	label unique.Handle[string]
	value T
	Note  string
}

func (l labeled[T]) MarshalText() ([]byte, error) { return []byte(l.label.Value()), nil }
func (l *labeled[T]) UnmarshalText(text []byte) error {
	l.label = unique.Make(string(text))
	return nil
}

type payment struct {
	Amount decimal
	Secret string `json:"-"`
	Tags   []string
	From   netip.Addr
	Next   *payment
	due    time.Time
}

// queueEnds has fields that are equal while they are nil, and yet share nothing.
type queueEnds struct {
	first, last *payment
	count       int
}

type privateMessage struct {
	Time    option[time.Time]
	Payment *option[payment]
	List    []option[[]decimal]
	Map     map[option[time.Time]][1]decimal
	Any     any
	Inner   option[any]
	Pointer option[[]*payment]
	Ends    option[queueEnds]
	Set     stamps
	Labeled labeled[time.Time]
	Nested  option[labeled[int]]
	URL     url.URL
	Text    time.Time `etf:",text"`
	Price   decimal   `etf:",text,omitempty"`
}

func init() { typereg.Imply(reflect.TypeFor[privateMessage]()) }

func randomPrivateMessage(r *rand.Rand) privateMessage {
	at := func() time.Time {
		zones := []*time.Location{time.UTC, time.FixedZone("A", 3600), time.FixedZone("B", -7200)}
		return time.Unix(r.Int64N(1<<32), r.Int64N(2)*r.Int64N(1e9)).In(zones[r.IntN(len(zones))])
	}
	amount := func() decimal { return decimal{big.NewInt(10 + 10*r.Int64N(1000)), uint8(r.IntN(4))} }
	pay := func() payment {
		p := payment{Amount: amount(), Secret: strconv.Itoa(r.Int()), due: at()}
		p.Tags = [][]string{nil, {}, {"a"}}[r.IntN(3)]
		if r.IntN(2) == 0 {
			p.From, p.Next = netip.MustParseAddr("fe80::1%eth0"), &payment{Secret: "next"}
		}
		return p
	}
	dynamic := func() any {
		return []any{nil, 1, "a", at(), amount(), new(some(pay())), []any{some(at())}, some[any](amount())}[r.IntN(8)]
	}
	twice := new(pay())
	return privateMessage{
		Time: some(at()), Payment: new(some(pay())), List: []option[[]decimal]{{}, some([]decimal{amount(), {}})},
		Map: map[option[time.Time]][1]decimal{some(at().UTC()): {amount()}, {}: {}},
		Any: dynamic(), Inner: some(dynamic()), Pointer: some([]*payment{twice, nil, twice}),
		Set:     stamps{map[time.Time]struct{}{at().UTC(): {}, at().UTC(): {}, at().UTC(): {}}},
		Labeled: labeled[time.Time]{unique.Make("a"), at(), "note"}, Nested: some(labeled[int]{unique.Make("b"), 1, "c"}),
		URL:  url.URL{Scheme: "HTTP", User: url.User("ann"), Host: "example.com", Path: "relative"},
		Text: at(), Price: amount(), Ends: some(queueEnds{first: nil, last: nil, count: 1}),
	}
}

// deliver sends v with hints to a node where its type is To.
func deliver[To, From any](t testing.TB, v From) (got To) {
	t.Helper()
	typereg.Imply(reflect.TypeFor[From]())
	typereg.Imply(reflect.TypeFor[To]())
	data, exact, err := internals{}.MarshalExact(&v)
	if err == nil {
		err = internals{}.UnmarshalExact(data, exact, &got, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestMarshaledValuesArriveAsALocalCopy(t *testing.T) {
	for seed := range uint64(300) {
		m := randomPrivateMessage(rand.New(rand.NewPCG(seed, 0)))
		local, err := clone.Any(m)
		if err != nil {
			t.Fatal(err)
		}
		remote := reflect.ValueOf(deliver[privateMessage](t, m))
		for f, want := range reflect.ValueOf(local).Fields() {
			if got := remote.FieldByIndex(f.Index); !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Fatalf("seed %d: %s is %#v, want %#v", seed, f.Name, got, want)
			}
		}
	}
}

func TestMarshaledValuesKeepTheirZone(t *testing.T) {
	newYork, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2027, 3, 1, 9, 0, 0, 0, newYork)
	check := func(where string, got time.Time) {
		if !got.AddDate(0, 1, 0).Equal(at.AddDate(0, 1, 0)) {
			t.Errorf("%s: got %v in %q, want %v", where, got, got.Location(), at)
		}
	}
	for key := range deliver[map[option[time.Time]]bool](t, map[option[time.Time]]bool{some(at): true}) {
		check("in a key", key.value)
	}
	for range 20 { // the order of the map varies
		set := stamps{map[time.Time]struct{}{at: {}, at.Add(time.Hour): {}, at.Add(2 * time.Hour): {}}}
		for got := range deliver[stamps](t, set).at {
			check("in a set", got.Add(at.Sub(got)))
		}
	}
}

func TestFieldsLeaveTheTermAlone(t *testing.T) {
	m := randomPrivateMessage(rand.New(rand.NewPCG(1, 0)))
	m.Map, m.Set = nil, stamps{} // their order varies
	released, err := Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	hinted, err := marshalPointer(&m, new(hint.Writer))
	if err != nil || !bytes.Equal(hinted, released) {
		t.Errorf("got %v, %v; want %v", hinted, err, released)
	}
	type exact struct {
		Addr   netip.Addr
		Prefix netip.Prefix `etf:",text"`
		Rat    *big.Rat
	}
	typereg.Imply(reflect.TypeFor[exact]())
	if needsHints(&exact{Addr: netip.IPv6Loopback(), Rat: big.NewRat(1, 3)}, true) {
		t.Error("a value that its marshalers keep exactly has hints")
	}
}

// firstField has the text of its first field. Its instances stand for one type in different builds.
type firstField[Fields any] struct{ fields Fields }

func (s firstField[Fields]) MarshalText() ([]byte, error) {
	return fmt.Append(nil, reflect.ValueOf(s.fields).Field(0)), nil
}

func (s *firstField[Fields]) UnmarshalText(text []byte) error {
	_, err := fmt.Sscan(string(text), reflect.ValueOf(&s.fields).Elem().Field(0).Addr().Interface())
	return err
}

func TestOtherFieldsFallBackToTheMarshaler(t *testing.T) {
	type (
		old     = struct{ N, Cents int }
		renamed = struct{ N, Euros int }
		retyped = struct {
			N     int
			Cents uint
		}
		added = struct{ N, Cents, More int }
	)
	sent := firstField[old]{old{1, 2}}
	for want, got := range map[any]any{
		sent.fields:    deliver[firstField[old]](t, sent).fields,
		renamed{1, 0}:  deliver[firstField[renamed]](t, sent).fields,
		retyped{1, 0}:  deliver[firstField[retyped]](t, sent).fields,
		added{1, 0, 0}: deliver[firstField[added]](t, sent).fields,
	} {
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// symbol is an index into a table of its process.
type symbol struct{ index int }

var symbols []string

func (s symbol) MarshalText() ([]byte, error) { return []byte(symbols[s.index]), nil }
func (s *symbol) UnmarshalText(text []byte) error {
	s.index, symbols = len(symbols), append(symbols, string(text))
	return nil
}

func TestFieldsWithAnotherMeaningFallBackToTheMarshaler(t *testing.T) {
	typereg.Imply(reflect.TypeFor[symbol]())
	symbols = []string{"a", "b"}
	data, exact, err := internals{}.MarshalExact(&symbol{1})
	if err != nil {
		t.Fatal(err)
	}
	for _, symbols = range [][]string{{"b", "a"}, nil} {
		var got symbol
		if err := (internals{}).UnmarshalExact(data, exact, &got, nil); err != nil || symbols[got.index] != "b" {
			t.Errorf("got %v of %v, %v; want b", got, symbols, err)
		}
	}
}

// rebuilt has an excluded field, which its unmarshaler sets.
type rebuilt[T any] struct {
	value       T
	Note        string
	Unmarshaled bool `etf:"-"`
}

// built has a fixed text, so its fields arrive only by a hint.
type built[T any] struct {
	first, second T
	Note          string
}

func (built[T]) MarshalText() ([]byte, error) { return nil, nil }
func (*built[T]) UnmarshalText([]byte) error  { return nil }

func (rebuilt[T]) MarshalText() ([]byte, error) { return nil, nil }
func (r *rebuilt[T]) UnmarshalText([]byte) error {
	r.Unmarshaled = true
	return nil
}

type currency struct{ Code string }

func (*currency) Immutable() {}

// price is immutable, so a local call keeps its pointer.
type price struct{ unit *impliedLeaf }

var priceUnit = &impliedLeaf{1}

func (price) Immutable()                   {}
func (price) MarshalText() ([]byte, error) { return nil, nil }
func (p *price) UnmarshalText([]byte) error {
	p.unit = priceUnit
	return nil
}

func checkNotCopied[T any](t *testing.T, note string, first, second T) {
	t.Helper()
	got := deliver[built[T]](t, built[T]{first, second, "note"})
	if want := (built[T]{Note: note}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestUncopyableFieldsAreLeftToTheUnmarshaler(t *testing.T) {
	type (
		ring    struct{ Next *ring }
		color   string
		unknown struct{ N int }
	)
	cyclic, shared := &ring{}, &ring{}
	cyclic.Next = cyclic
	loop := &built[any]{}
	loop.first = loop
	checkNotCopied(t, "note", func() {}, nil)
	checkNotCopied(t, "note", make(chan int), nil)
	checkNotCopied(t, "note", uintptr(1), 0)
	checkNotCopied(t, "note", unique.Make(1), unique.Make(2))
	checkNotCopied(t, "note", time.UTC, nil)
	checkNotCopied(t, "note", &currency{"EUR"}, nil)
	checkNotCopied(t, "note", cyclic, nil)
	checkNotCopied(t, "note", shared, shared)
	checkNotCopied(t, "note", errors.ErrUnsupported, nil)
	type indexed struct {
		all  []impliedLeaf
		last *impliedLeaf
	}
	all := []impliedLeaf{{1}, {2}}
	checkNotCopied(t, "note", indexed{all, &all[1]}, indexed{})
	checkNotCopied[any](t, "note", unknown{1}, nil)
	checkNotCopied[any](t, "note", loop, nil)
	checkNotCopied[any](t, "", color("red"), nil) // only the receiver finds that it lacks the type
	checkNotCopied(t, "", new(sync.Mutex), nil)
	if got := deliver[option[price]](t, some(price{priceUnit})); got.value.unit != priceUnit {
		t.Errorf("the pointer in an immutable value was copied")
	}
	if got, want := deliver[rebuilt[int]](t, rebuilt[int]{1, "a", false}), (rebuilt[int]{1, "a", true}); got != want {
		t.Errorf("with an excluded field: got %+v, want %+v", got, want)
	}
}

// catalog has an index that its unmarshaler builds.
type catalog struct {
	Items []*impliedLeaf
	Note  string
	byN   map[int]*impliedLeaf
}

func (c catalog) MarshalJSON() ([]byte, error) { return json.Marshal(c.Items) }
func (c *catalog) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, &c.Items)
	c.byN = map[int]*impliedLeaf{}
	for _, item := range c.Items {
		c.byN[item.N] = item
	}
	return err
}

func TestAnIndexStaysConnected(t *testing.T) {
	item := &impliedLeaf{1}
	got := deliver[catalog](t, catalog{[]*impliedLeaf{item}, "note", map[int]*impliedLeaf{1: item}})
	if got.Items[0] != got.byN[1] || got.Note != "note" {
		t.Errorf("got %+v, want one item in both fields, and the note", got)
	}
}

func TestFieldsCountAgainstTheLimits(t *testing.T) {
	sent := built[[]string]{first: strings.Split("abcdefghij", "")}
	typereg.Imply(reflect.TypeOf(sent))
	e := Encoder{hints: new(hint.Writer)}
	if err := e.Pointer(&sent); err != nil {
		t.Fatal(err)
	}
	for limits, want := range map[Limits]int{{}: 10, {MaxElems: 5}: 0, {MaxDepth: 1}: 0} {
		var d Decoder
		d.Reset(e.Bytes(), nil, limits)
		d.hints = new(hint.Reader)
		var got built[[]string]
		err := errors.Join(d.hints.Reset(e.hints.Bytes(), 0, len(e.Bytes())), d.Into(&got))
		if err != nil || len(got.first) != want {
			t.Errorf("%+v: got %v, %v; want %d elements", limits, got, err, want)
		}
	}
}

// decodeDamaged must not panic, and a value that it accepts must be usable.
func decodeDamaged(data, exact []byte) {
	described.count = 0 // or damaged descriptors would soon reach the limit
	var m privateMessage
	if (internals{}).UnmarshalExact(data, exact, &m, nil) == nil {
		needsHints(&m, true)
	}
}

func TestDamagedFieldsAreSafe(t *testing.T) {
	m := randomPrivateMessage(rand.New(rand.NewPCG(2, 0)))
	data, exact, err := internals{}.MarshalExact(&m)
	if err != nil {
		t.Fatal(err)
	}
	for i := range exact {
		for _, mask := range []byte{1, 0xff} {
			damaged := bytes.Clone(exact)
			damaged[i] ^= mask
			decodeDamaged(data, damaged)
		}
	}
	data, _ = Marshal(some(m.Text))
	err = internals{}.UnmarshalExact(data, []byte{4, 1, byte(hint.Fields), 1, 0}, new(option[time.Time]), nil)
	if err == nil || !strings.Contains(err.Error(), "invalid hint for the fields") {
		t.Errorf("a truncated hint: got %v", err)
	}
}

func FuzzFields(f *testing.F) {
	for seed := range uint64(8) {
		data, exact, err := internals{}.MarshalExact(new(randomPrivateMessage(rand.New(rand.NewPCG(seed, 0)))))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data, exact)
	}
	f.Fuzz(func(_ *testing.T, data, exact []byte) { decodeDamaged(data, exact) })
}
