// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no zones

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

type event interface{ kind() string }

type (
	paid     struct{ Cents int }
	refunded struct{ Why string }
	stranger struct{}
	degrees  float64
)

func (paid) kind() string      { return "paid" }
func (*refunded) kind() string { return "refunded" }
func (stranger) kind() string  { return "stranger" }
func (degrees) kind() string   { return "degrees" }

func init() {
	if err := errors.Join(typereg.Register(reflect.TypeFor[paid](), "paid"), typereg.Register(reflect.TypeFor[refunded](), "")); err != nil {
		panic(err)
	}
	typereg.RegisterStored(reflect.TypeFor[degrees](), "degrees")
}

// amount has unexported fields and reuses its buffer, as decimal types do.
type amount struct {
	units int64
	buf   []byte
}

func (a *amount) MarshalText() ([]byte, error) { return fmt.Append(nil, a.units), nil }
func (a *amount) UnmarshalText(b []byte) error {
	a.buf = b
	_, err := fmt.Sscan(string(b), &a.units)
	return err
}

// tagSet has only JSON marshalers.
type tagSet struct{ tags []string }

func (s tagSet) MarshalJSON() ([]byte, error)  { return json.Marshal(s.tags) }
func (s *tagSet) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &s.tags) }

// login has marshalers for an API, which omit a field.
type login struct{ User, Secret string }

func (l login) MarshalJSON() ([]byte, error)  { return json.Marshal(l.User) }
func (l *login) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &l.User) }

// account needs its marshalers, which omit a field.
type account struct {
	User, Hash string
	Notify     func()
	dirty      bool
}

func (a account) MarshalJSON() ([]byte, error)  { return json.Marshal(a.User) }
func (a *account) UnmarshalJSON(b []byte) error { a.dirty = false; return json.Unmarshal(b, &a.User) }

type option[T any] struct{ value *T }

func (o option[T]) MarshalJSON() ([]byte, error)  { return json.Marshal(o.value) }
func (o *option[T]) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &o.value) }

type date time.Time

// stamped has the marshalers of time.Time by promotion.
type stamped struct {
	time.Time
	Note string
}

type audit struct {
	Owner string
	ID    int
}

type extra struct{ Level int }

type chain struct {
	N    int
	Next *chain
}

type everything struct {
	audit
	*extra
	sync.Mutex
	ID                 string
	NilMap, EmptyMap   map[string]int
	NilList, EmptyList []int
	NilRaw, EmptyRaw   []byte
	Set                map[[2]int]struct{}
	Nested             map[string]map[int][]*audit
	ToZero             *int
	ToNil              **int
	ToNilList          *[]int
	Numbers            []float64
	Extremes           [2]int64
	Unsigned           uint64
	Complex            complex64
	NotUTF8            string
	Times              []time.Time
	Duration           time.Duration
	Big                *big.Int
	Rat                big.Rat
	Addr, NoAddr       netip.Addr
	ByPrefix           map[netip.Prefix]bool
	IP                 net.IP
	URL                *url.URL
	UUID               [16]byte
	Amount, NoAmount   amount
	Tags               tagSet
	Account            account
	Option             option[any]
	Date               date
	Login              login
	Stamped            stamped
	Document           any
	Mixed              []any
	History            []event
	Chain              *chain
	PID                etf.PID
	Handler            func() `place:"-"`
}

func everythingSample() *everything {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		panic(err)
	}
	at := time.Unix(1_800_000_000, 123456789)
	v := &everything{audit: audit{"ann", 7}, extra: &extra{3}, ID: "outer", EmptyMap: map[string]int{}, EmptyList: []int{}, EmptyRaw: []byte{},
		Set: map[[2]int]struct{}{{1, 2}: {}, {2, 1}: {}}, Nested: map[string]map[int][]*audit{"a": {}, "b": nil, "c": {-1: {nil, {"bob", 1}}}},
		ToZero: new(0), ToNil: new(*int), ToNilList: new([]int), Numbers: []float64{0.1, 0.5, math.Inf(-1), math.MaxFloat64},
		Extremes: [2]int64{math.MinInt64, math.MaxInt64}, Unsigned: math.MaxUint64, Complex: 1 + 2i, NotUTF8: "\xff\x00",
		Times:    []time.Time{{}, at.UTC(), at.In(berlin), at.In(time.FixedZone("", -3600)), time.Date(-5, 1, 1, 0, 0, 0, 1, time.UTC)},
		Duration: -time.Hour, Big: new(big.Int).Lsh(big.NewInt(-3), 200), Addr: netip.MustParseAddr("fe80::1%eth0"),
		ByPrefix: map[netip.Prefix]bool{netip.MustParsePrefix("10.0.0.0/8"): true}, IP: net.IP{10, 0, 0, 1},
		URL: &url.URL{Scheme: "https", User: url.UserPassword("u", "p"), Host: "example.com"}, UUID: [16]byte{1, 15: 2},
		Amount: amount{150, []byte("150")}, Tags: tagSet{[]string{"a"}}, Login: login{"ann", "secret"}, Stamped: stamped{at.UTC(), "note"},
		History: []event{paid{5}, &paid{6}, &refunded{"late"}, degrees(1.5), nil, (*refunded)(nil)},
		Account: account{User: "ann", Hash: "hash"}, Option: option[any]{new(any(int64(math.MaxInt64)))}, Date: date(at.In(berlin)),
		Chain: &chain{1, &chain{2, nil}}, PID: etf.PID{Node: "a@b", ID: 1}}
	v.Rat.SetFrac64(1, 3)
	if err := json.Unmarshal([]byte(`{"a":[1,2.5,"x",null,true,{},[]],"b":{"c":1e300}}`), &v.Document); err != nil {
		panic(err)
	}
	v.Mixed = []any{1, int64(1), uint8(1), float32(1), 1.0, "\xff", []byte("x"), []string{"x"}, map[string]int{"a": 1}, []any(nil),
		at.UTC(), time.Second, json.Number("1.0"), big.NewInt(4), paid{1}, []paid{{2}}, etf.Tuple{etf.Atom("ok"), 1}}
	return v
}

func TestValuesReadBackEqual(t *testing.T) {
	d := stored(t, everythingSample())
	got, want := new(everything), everythingSample()
	tr := d.open(t, got)
	for f := range reflect.TypeFor[everything]().Fields() {
		if f.IsExported() {
			equal(t, reflect.ValueOf(got).Elem().Field(f.Index[0]).Interface(), reflect.ValueOf(want).Elem().Field(f.Index[0]).Interface())
		}
	}
	equal(t, got.audit, want.audit)
	equal(t, got.extra, want.extra)
	if tr.Changed() || !bytes.Equal(stored(t, got).data, d.data) {
		t.Error("equal states have different bytes")
	}
	before := bytes.Clone(d.data)
	got.Amount.buf[0], got.IP[0] = 'x', 99
	if !bytes.Equal(before, d.data) {
		t.Error("the state shares memory with the stored data")
	}
	if !json.Valid(JSON(d.data)) {
		t.Errorf("JSON is %s", JSON(d.data))
	}
}

func TestValuesWithoutDeepEquality(t *testing.T) {
	type state struct {
		Now   time.Time
		Float *big.Float
		NaN   float64
		Err   error
		Long  *chain
	}
	want := state{time.Now(), new(big.Float).SetPrec(200).SetMode(big.ToZero).SetInt64(7), math.NaN(), errors.New("late"), nil}
	for i := range 20_000 {
		want.Long = &chain{i, want.Long}
	}
	got := read[state](t, stored(t, &want))
	if got.Now != want.Now.Round(0) || got.Float.Cmp(want.Float) != 0 || got.Float.Prec() != 200 || got.Float.Mode() != big.ToZero ||
		!math.IsNaN(got.NaN) || !strings.Contains(got.Err.Error(), "late") || !reflect.DeepEqual(got.Long, want.Long) {
		t.Errorf("got %v", got)
	}
}

// TestFormat pins the bytes. They must never change.
func TestFormat(t *testing.T) {
	type state struct {
		N     int
		At    time.Time
		Addr  netip.Addr
		Map   map[string]bool
		Event event
	}
	d := stored(t, &state{-2, time.Unix(1, 2).In(time.FixedZone("X", 60)), netip.MustParseAddr("1.2.3.4"), map[string]bool{"b": true, "a": false}, paid{5}})
	equal(t, hex.EncodeToString(d.data), "d9d9f7a5"+"614e21"+"624174d9ba00850102183c006158"+"634d6170a26161f46162f5"+
		"6441646472d9ba104401020304"+"654576656e74d81b826470616964a16543656e747305")
	equal(t, string(JSON(d.data)), `{"N":-2,"At":"1970-01-01T00:01:01.000000002+00:01","Map":{"a":false,"b":true},`+
		`"Addr":"01020304","Event":["paid",{"Cents":5}]}`)
}

type deps struct {
	Notify chan int
	Name   string
}

func TestTypesAreRefused(t *testing.T) {
	type line struct{ price int }
	type noted struct {
		time.Time
		note string
	}
	_, _ = line{price: 1}, noted{note: "the fields are what gets the types refused"}
	for want, typ := range map[string]reflect.Type{
		"field Lines[].price: codec.line has this unexported field": reflect.TypeFor[*struct{ Lines []line }](),
		"field A.Done: a chan int cannot be saved: tag":             reflect.TypeFor[*struct{ A *struct{ Done chan int } }](),
		"field M[]: a func() cannot be saved":                       reflect.TypeFor[*struct{ M map[int]func() }](),
		"field Hits.v: atomic.Int64 has this unexported field":      reflect.TypeFor[*struct{ Hits atomic.Int64 }](),
		"field N.note: ":                       reflect.TypeFor[*struct{ N noted }](),
		"field Buffer.buf: ":                   reflect.TypeFor[*struct{ bytes.Buffer }](),
		"field L[]: a place.Map must be":       reflect.TypeFor[*struct{ L []tableOf[int, int] }](),
		"field M[key]: a key with a time.Time": reflect.TypeFor[*struct{ M tableOf[time.Time, int] }](),
		"no exported field":                    reflect.TypeFor[*line](),
		"not a pointer":                        reflect.TypeFor[audit](),
		`its stored name "A" is also that of`: reflect.TypeFor[*struct {
			A int
			B int `place:"A"`
		}](),
		"field A: invalid tag": reflect.TypeFor[*struct {
			A int `place:"a,omitempty"`
		}](),
	} {
		if _, err := StateType(typ); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", typ, err, want)
		}
	}
	typ, err := StateType(reflect.TypeFor[*struct {
		deps
		ByLine map[*audit]int
		Peer   banyan.Ref[*audit]
		Clock  interface{ Now() time.Time }
	}]())
	if err != nil {
		t.Fatal(err)
	}
	problems := fmt.Sprint(typ.Lossy, typ.Unregistered())
	for _, want := range []string{"field deps.Notify: ", "field ByLine[key]: ", "field Peer: a banyan.Ref", "field Clock: no registered type"} {
		if !strings.Contains(problems, want) {
			t.Errorf("%q is not in %s", want, problems)
		}
	}
}

// oneWay writes what it cannot read.
type oneWay struct{ n int }

func (o oneWay) MarshalText() ([]byte, error) { return fmt.Append(nil, 10/(o.n-1)), nil }
func (*oneWay) UnmarshalText([]byte) error    { return errors.New("never") }

func TestValuesAreRefusedAndRolledBack(t *testing.T) {
	type state struct {
		History []event
		Chain   *chain
		Way     oneWay
		Any     any
		Table   tableOf[string, event]
		Kept    *audit
		Account account
	}
	for want, change := range map[string]func(*state){
		"field History[1]: it holds a codec.stranger, which is not registered": func(s *state) { s.History = append(s.History, stranger{}) },
		"it contains itself":                              func(s *state) { s.Chain.Next = s.Chain },
		"field Way: codec.oneWay cannot read":             func(s *state) { s.Way.n = 2 },
		"field Account.Notify: MarshalJSON omits it":      func(s *state) { s.Account.Notify = func() {} },
		"divide by zero":                                  func(s *state) { s.Way.n = 1 },
		"field Any: it holds a func(), which has no name": func(s *state) { s.Any = func() {} },
		`field Table["b"]: it holds`:                      func(s *state) { s.Table.set("a", paid{9}); s.Table.set("b", stranger{}) },
	} {
		s := &state{History: []event{paid{1}}, Chain: &chain{N: 1}, Kept: &audit{}}
		s.Table.set("a", paid{1})
		tr, kept := new(disk).open(t, s), s.Kept
		change(s)
		if _, _, err := tr.Capture(unlimited, false); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 500 {
			t.Errorf("got %v, want %q", err, want)
		}
		if err := tr.RollBack(); err != nil || tr.Changed() || s.Kept != kept || s.Table.all()["a"] != (paid{1}) {
			t.Errorf("%s: after the rollback: %+v, %v", want, s, err)
		}
	}
}

func TestConstructorValuesStay(t *testing.T) {
	type settings struct {
		Limit, Added int
		Cache        map[int]int `place:"-"`
	}
	type state struct {
		Settings *settings
		Added    string
		private  int
	}
	d := stored(t, &struct{ Settings struct{ Limit int } }{struct{ Limit int }{5}})
	shared := &settings{1, 2, map[int]int{}}
	s := &state{shared, "default", 3}
	d.open(t, s)
	equal(t, s, &state{&settings{5, 2, map[int]int{}}, "default", 3})
	equal(t, shared.Limit, 1)
}

func TestReadIsAllOrNothing(t *testing.T) {
	d := stored(t, &struct{ A, B, C int }{1, 300, 3})
	s := struct {
		A, C int
		B    int8
	}{}
	if _, err := d.start(&s, nil); err == nil || !strings.Contains(err.Error(), "field B: the stored number does not fit int8") || s.A != 0 {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestFieldsInGenericTypesCanBeRenamed(t *testing.T) {
	type before struct{ City string }
	type after struct {
		Town string `place:"City"`
	}
	d := stored(t, &one[option[before]]{option[before]{&before{"Oslo"}}})
	equal(t, read[one[option[after]]](t, d).F.value, &after{"Oslo"})
}
