// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"errors"
	"io"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

// The types of a program of an earlier release, with one struct in each form.
type (
	tupleLine struct{ Count, Cents int }
	pairLine  struct {
		Gift  bool
		Cents int
	}
	mapLine struct {
		OrderID int
		Wait    time.Duration `etf:",ms"`
		Addr    netip.Addr    `etf:"ip,text"`
		Note    string        `etf:",omitempty"`
		Inner   *tupleLine
	}
	keywordLine struct{ Cents int }
	Base        struct{ Owner string }
	released    struct {
		Base
		Tuples   []tupleLine
		Pair     pairLine
		Maps     map[string]mapLine
		Keywords keywordLine
		Nil      *tupleLine
		Small    []int
		At       time.Time
		Big      *big.Int
		History  []event
		Empty    map[string]int
		ToEmpty  *[]int
	}
)

func init() {
	for t, name := range map[reflect.Type]string{reflect.TypeFor[tupleLine](): "line", reflect.TypeFor[pairLine](): "{}",
		reflect.TypeFor[mapLine](): "", reflect.TypeFor[keywordLine](): "[]", reflect.TypeFor[Base](): "base"} {
		if err := typereg.Register(t, name); err != nil {
			panic(err)
		}
	}
}

func releasedSample() *released {
	return &released{Base{"ann"}, []tupleLine{{2, 499}}, pairLine{true, 3},
		map[string]mapLine{"a": {7, time.Second, netip.MustParseAddr("10.0.0.1"), "", &tupleLine{1, 2}}}, keywordLine{4}, nil, []int{1, 2},
		time.Unix(5, 0).UTC(), new(big.Int).Lsh(big.NewInt(1), 100), []event{paid{1}, &refunded{"late"}}, nil, new([]int)}
}

// writeReleased encodes a state as earlier releases did.
func writeReleased(t testing.TB, ptr any) *disk {
	var list etf.List
	for f, v := range reflect.ValueOf(ptr).Elem().Fields() {
		term, err := etf.Marshal(v.Interface())
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, etf.Tuple{f.Name, term})
	}
	data, err := etf.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	return &disk{data: data}
}

func TestReleasedStatesOpenWhole(t *testing.T) {
	d := writeReleased(t, releasedSample())
	equal(t, read[released](t, d), *releasedSample())
	made := &released{Empty: map[string]int{"default": 1}}
	d.open(t, made)
	equal(t, made.Empty, map[string]int{})

	d.save(t, d.open(t, &struct{ Base }{}), unlimited) // the other fields pass through as terms
	equal(t, read[released](t, d), *releasedSample())
}

func TestTuplesAreReadByTheFirstSchema(t *testing.T) {
	type changedLine struct { // not registered
		Tax   int
		Price int `place:"Cents"`
		Count int
	}
	type state[L any] struct{ Tuples []L }
	d := writeReleased(t, &state[tupleLine]{[]tupleLine{{2, 499}}})
	var s state[changedLine]
	if _, err := d.start(&s, nil); err == nil || !strings.Contains(err.Error(), "field Tuples[0]: an earlier release stored it as a tuple of 2") {
		t.Errorf("without the history: %v", err)
	}
	if _, err := d.start(&s, nil, schemaOf[state[tupleLine]](t)); err != nil {
		t.Fatal(err)
	}
	equal(t, s.Tuples, []changedLine{{0, 499, 2}})
	equal(t, read[state[changedLine]](t, writeReleased(t, &state[tupleLine]{})).Tuples, nil)
}

// A state that has both encodings is read from the current one, which may have fields without a term.
func TestStateWithBothEncodings(t *testing.T) {
	type next struct {
		Tuples []tupleLine
		Added  []line
	}
	var d disk
	want := &next{}
	tr := d.open(t, want)
	*want = next{[]tupleLine{{1, 2}}, []line{{"a", 1}}}
	d.save(t, tr, Target{Limit: 1000})
	both, err := etf.Marshal(etf.List{etf.Tuple{"Added", []byte("no term")}, etf.Tuple{currentElement, d.data}})
	if err != nil {
		t.Fatal(err)
	}
	equal(t, read[next](t, &disk{data: both}), *want)
}

func TestStateThatFittedAsTuplesStillFits(t *testing.T) {
	type verbose struct{ Lines []pairLine }
	typ, err := StateType(reflect.TypeFor[*verbose]())
	if err != nil {
		t.Fatal(err)
	}
	s := &verbose{make([]pairLine, 1000)}
	tr := typ.New(reflect.ValueOf(s), nil)
	tr.Tuples = true
	if err := tr.Begin(); err != nil {
		t.Fatal(err)
	}
	d := &disk{}
	d.save(t, tr, Target{Limit: len(writeReleased(t, s).data)})
	equal(t, read[verbose](t, d), *s)
}

func TestTuplesAreNoExcuseToLoseFields(t *testing.T) {
	s := &struct {
		audit
		N int
	}{}
	typ, err := StateType(reflect.TypeOf(s))
	if err != nil {
		t.Fatal(err)
	}
	tr := typ.New(reflect.ValueOf(s), nil)
	tr.Tuples = true
	if err := tr.Begin(); err != nil {
		t.Fatal(err)
	}
	s.Owner = strings.Repeat("x", 1000)
	if _, _, err := tr.Capture(limited(500), false); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

type (
	output struct{ Out io.Writer }
	shared struct {
		sync.Mutex
		Hits int
	}
	config struct{ VAT int }
)

// TestEmbeddedDependenciesAreRefused has a program of an earlier release, which ignored embedded unexported structs.
func TestEmbeddedDependenciesAreRefused(t *testing.T) {
	type state struct {
		output
		*shared
		*config
		N int
	}
	typ, err := StateType(reflect.TypeFor[*state]())
	if err != nil {
		t.Fatal(err)
	}
	s := &state{output{io.Discard}, &shared{}, &config{19}, 0}
	err = errors.Join(errors.Join(typ.Lossy...), typ.New(reflect.ValueOf(s), nil).CheckHidden())
	for _, field := range []string{"output.Out", "shared", "config"} {
		if err == nil || !strings.Contains(err.Error(), "field "+field) {
			t.Errorf("%s is not refused: %v", field, err)
		}
	}
}

func TestTagsOverrideRegisteredForms(t *testing.T) {
	type forms struct {
		Record   pairLine               `etf:",record=x"`
		Keywords []map[string]tupleLine `etf:",keyword"`
		Arrays   [][2]tupleLine         `etf:",tuple"`
		Base     `etf:",record=y"`
	}
	if err := typereg.Register(reflect.TypeFor[forms](), "forms"); err != nil {
		t.Fatal(err)
	}
	want := one[forms]{forms{pairLine{true, 1}, []map[string]tupleLine{{"a": {2, 3}}}, [][2]tupleLine{{{4, 5}, {6, 7}}}, Base{"ann"}}}
	equal(t, read[one[forms]](t, writeReleased(t, &want)), want)
}
