// SPDX-License-Identifier: Apache-2.0

package banyantest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/event"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/test/harness"
)

// sample has a field for each way in which a term loses something of a Go value.
type sample struct {
	Any      any
	Object   map[string]any
	List     []any
	Strings  []string
	Bytes    []byte
	Raw      json.RawMessage
	Nested   [][]int
	ByKey    map[any]*[]string
	Pair     [2]any
	Time     time.Time
	TimePtr  *time.Time
	Millis   time.Time     `etf:",unix_ms"`
	Nanos    time.Time     `etf:",unix_ns,omitempty"`
	Lasts    time.Duration `etf:",s"`
	Float    float64       `etf:",omitempty"`
	Small    float32
	Twice    **int
	AnyPtr   *any
	AtomPtr  *etf.Atom
	Optional []int          `etf:",omitempty"`
	OrNil    map[string]int `etf:",nil"`
	AnyOrNil any            `etf:",undefined"`
	Keywords map[string]any `etf:",keyword"`
	Shape    shape
	Part     part
	Next     *sample
}

type (
	shape  interface{ area() int }
	square struct{ Side any }
	circle struct{ Radii []int }
	part   struct{ Tags []string } // only implied
	level  int16
)

func (square) area() int { return 0 }
func (circle) area() int { return 0 }

// mirror returns what it is sent.
type mirror struct{ last any }

type (
	reflectSample struct{ V sample }
	keepSample    struct{ V sample }
	lastKept      struct{}
)

func (m reflectSample) Call(*mirror, *banyan.Self) (sample, error) { return m.V, nil }
func (lastKept) Call(s *mirror, _ *banyan.Self) (any, error)       { return s.last, nil }
func (m keepSample) Cast(s *mirror, _ *banyan.Self) error          { s.last = m.V; return nil }
func (s *mirror) Info(_ *banyan.Self, m any) error                 { s.last = m; return nil }
func (s *mirror) TermCall(_ *banyan.Self, m any) (any, error) {
	s.last = m
	if m == etf.Atom("optional") {
		return optional{[]int{}}, nil
	}
	return map[string]any{"a": true}, nil
}

var errSample = errors.New("sample")

func init() {
	banyan.RegisterCall[reflectSample]("%reflect_sample")
	banyan.RegisterCast[keepSample]("keep_sample")
	banyan.RegisterCall[lastKept]("%last_kept")
	banyan.RegisterType[square]("%square")
	banyan.RegisterType[circle]("circle")
	banyan.RegisterType[level]("level")
	banyan.RegisterError("banyantest.sample", errSample)
}

// withMirror runs f on node a, which is not yet connected to the mirror on b.
func withMirror(t *testing.T, f func(ctx context.Context, t *testing.T, c *banyantest.Sim, to banyan.Ref[*mirror])) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		local, err := banyan.SpawnState(c.Node("b@sim"), &mirror{}, banyan.Name("mirror"))
		if err != nil {
			t.Fatal(err)
		}
		remote, err := banyan.RefOf[*mirror](c.Node("a@sim"), local.PID())
		if err != nil {
			t.Fatal(err)
		}
		f(c.Node("a@sim").Context(t.Context()), t, c, remote)
	})
}

type generator struct{ *rand.Rand }

func pick[T any](g generator, list ...T) T { return list[g.IntN(len(list))] }

func typesOf(values ...any) (list []reflect.Type) {
	for _, v := range values {
		list = append(list, reflect.TypeOf(v))
	}
	return list
}

var (
	leafTypes = typesOf(false, "", 0, int8(0), int32(0), int64(0), uint(0), uint8(0), uint64(0), float32(0), 0.0,
		json.Number(""), time.Time{}, time.Second, level(0), etf.Atom(""))
	shapeTypes = typesOf(square{}, &square{}, circle{}, &circle{})
	anyTypes   = append(typesOf([]any{}, map[string]any{}, []any{}, map[string]any{}, []string{}, []byte{},
		json.RawMessage{}, []map[string]any{}, map[int][]level{}, [3]byte{}, new(any), new(time.Time), new(*string),
		square{}, &circle{}, []shape{}, part{}, sample{}), leafTypes...)
)

func (g generator) time() time.Time {
	zones := []*time.Location{time.UTC, time.UTC, time.Local, time.FixedZone("", 5400), time.FixedZone("X", -1)}
	if oslo, err := time.LoadLocation("Europe/Oslo"); err == nil {
		zones = append(zones, oslo)
	}
	return pick(g, time.Time{}, time.Unix(0, 0), time.Unix(g.Int64N(4e9), g.Int64N(1e9)),
		time.Unix(g.Int64N(1e13)-5e12, 0)).In(pick(g, zones...))
}

func (g generator) fill(v reflect.Value, depth int) {
	t := v.Type()
	if g.IntN(5) == 0 || depth > 5 {
		return
	}
	made := func(t reflect.Type) reflect.Value {
		v := reflect.New(t).Elem()
		g.fill(v, depth+1)
		return v
	}
	switch {
	case t == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(g.time()))
	case t == reflect.TypeFor[etf.Atom]():
		v.SetString(pick(g, "nil", "undefined", "true", "ok"))
	case v.CanInt():
		v.SetInt(pick(g, 1, 200, -1, math.MinInt64, g.Int64()))
	case v.CanUint():
		v.SetUint(pick(g, 1, math.MaxUint64, g.Uint64()))
	case v.CanFloat():
		v.SetFloat(pick(g, 1, 0.1, math.NaN(), math.Inf(1), math.Inf(-1), math.Copysign(0, -1)))
	}
	switch t.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		if t != reflect.TypeFor[etf.Atom]() {
			v.SetString(pick(g, "nil", "true", "θ", "\xff\x00", "12"))
		}
	case reflect.Pointer:
		v.Set(made(t.Elem()).Addr())
	case reflect.Interface:
		if t.NumMethod() > 0 {
			v.Set(made(pick(g, shapeTypes...)))
		} else {
			v.Set(made(pick(g, anyTypes...)))
		}
	case reflect.Slice, reflect.Array:
		if t.Kind() == reflect.Slice {
			n := g.IntN(3)
			v.Set(reflect.MakeSlice(t, n, n))
		}
		for i := range v.Len() {
			g.fill(v.Index(i), depth+1)
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		for i := range g.IntN(3) {
			key := reflect.ValueOf(fmt.Sprint("k", i))
			if t.Key().Kind() == reflect.Int || t.Key().Kind() == reflect.Interface && i == 0 {
				key = reflect.ValueOf(i)
			}
			v.SetMapIndex(key, made(t.Elem()))
		}
	case reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() {
				g.fill(field, depth+1)
			}
		}
	}
}

// differ returns where got differs from want, or "". Unlike reflect.DeepEqual it tells -0 from 0, and accepts NaN.
func differ(want, got reflect.Value) string {
	same := true
	switch {
	case !want.IsValid() || !got.IsValid():
		same = want.IsValid() == got.IsValid()
	case want.Type() != got.Type():
		return fmt.Sprintf(": want a %v, got a %v", want.Type(), got.Type())
	case want.Type() == reflect.TypeFor[time.Time]():
		a, b := want.Interface().(time.Time), got.Interface().(time.Time)
		same = a.String() == b.String() && a.Location().String() == b.Location().String()
	case want.CanFloat():
		same = fmt.Sprint(want) == fmt.Sprint(got)
	case want.Kind() == reflect.Pointer || want.Kind() == reflect.Interface:
		return differ(want.Elem(), got.Elem())
	case want.Kind() == reflect.Struct:
		for i := range want.NumField() {
			if d := differ(want.Field(i), got.Field(i)); d != "" {
				return "." + want.Type().Field(i).Name + d
			}
		}
	case want.Kind() == reflect.Slice || want.Kind() == reflect.Map || want.Kind() == reflect.Array:
		same = want.Len() == got.Len() && (want.Kind() == reflect.Array || want.IsNil() == got.IsNil())
		if !same {
			break
		}
		for key, elem := range want.Seq2() {
			var other reflect.Value
			if want.Kind() == reflect.Map {
				other = got.MapIndex(key)
			} else {
				other = got.Index(int(key.Int()))
			}
			if d := differ(elem, other); d != "" {
				return fmt.Sprintf("[%v]%s", key, d)
			}
		}
	default:
		same = want.Equal(got)
	}
	if !same {
		return fmt.Sprintf(": want %#v, got %#v", want, got)
	}
	return ""
}

func wantSame(t *testing.T, what string, want, got any, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	if d := differ(reflect.ValueOf(want), reflect.ValueOf(got)); d != "" {
		t.Fatalf("%s%s", what, d)
	}
}

func TestRemoteValuesEqualLocalOnes(t *testing.T) {
	withMirror(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, to banyan.Ref[*mirror]) {
		there, byName := c.Node("b@sim").Context(t.Context()), banyan.At[*mirror]("mirror", "b@sim")
		for seed := range uint64(500) {
			var v sample
			generator{rand.New(rand.NewPCG(seed, 0))}.fill(reflect.ValueOf(&v).Elem(), 0)
			if seed%10 < 3 { // the first message of a connection
				c.Node("a@sim").Disconnect("b@sim")
				time.Sleep(time.Second) //lint:sleep virtual time
			}
			for i := range uint64(3) {
				what := fmt.Sprintf("seed %d, ", seed)
				switch (seed + i) % 3 {
				case 0:
					local, err := banyan.Call(there, byName, reflectSample{v})
					wantSame(t, what+"local call", v, local, err)
					remote, err := banyan.Call(ctx, to, reflectSample{v})
					wantSame(t, what+"call", local, remote, err)
				case 1:
					sent := banyan.Cast(ctx, to, keepSample{v})
					got, err := banyan.Call(ctx, to, lastKept{})
					wantSame(t, what+"cast", v, got, errors.Join(sent, err))
				case 2:
					sent := banyan.Send(ctx, to.PID(), square{v})
					got, err := banyan.Call(ctx, to, lastKept{})
					wantSame(t, what+"send", square{v}, got, errors.Join(sent, err))
				}
			}
		}
	})
}

type unknownObject map[string]any

func TestValuesInInterfaces(t *testing.T) {
	withMirror(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, to banyan.Ref[*mirror]) {
		large := strings.Repeat("x", 1<<20)
		for _, tc := range []struct{ sent, want any }{
			{etf.Tuple{"a", true, nil}, etf.Tuple{[]byte("a"), etf.Atom("true"), etf.Atom("nil")}},
			{[]any{"a", etf.List{"b", int8(1)}}, []any{"a", etf.List{[]byte("b"), 1}}},
			{etf.Map{{Key: "a", Value: []string{}}}, etf.Map{{Key: []byte("a"), Value: etf.List{}}}},
			{unknownObject{"a": "b"}, map[string]any{"a": "b"}},
			{[]any{large, false}, []any{large, false}},
			{big.NewInt(3), big.NewInt(3)},
			{errSample, errSample},
		} {
			got, err := banyan.Call(ctx, to, reflectSample{sample{Any: tc.sent}})
			wantSame(t, fmt.Sprintf("%T", tc.sent), tc.want, got.Any, err)
		}

		reply, err := harness.Ask(ctx, to.PID(), []any{"a", false})
		wantSame(t, "the reply to Ask", map[string]any{"a": true}, reply, err)
		request, err := banyan.Call(c.Node("b@sim").Context(ctx), banyan.At[*mirror]("mirror", "b@sim"), lastKept{})
		wantSame(t, "Ask", []any{"a", false}, request, err)
	})
}

type optional struct {
	List []int `etf:",omitempty"`
}

func (s *mirror) TermCast(_ *banyan.Self, m any) error { s.last = m; return nil }

type eventSink struct{ got chan any }

func (h *eventSink) Event(_ *banyan.Self, e any) error { h.got <- e; return nil }

func init() {
	banyan.RegisterType[optional]("#{}")
	event.Register[any]()
}

type untypedForm struct{ sent, want any }

// withEachPeer is withMirror for nodes that keep the types of untyped values, and for older ones, which get terms.
func withEachPeer(t *testing.T,
	f func(ctx context.Context, t *testing.T, c *banyantest.Sim, to banyan.Ref[*mirror], forms []untypedForm)) {
	withMirror(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, to banyan.Ref[*mirror]) {
		var forms []untypedForm
		for _, form := range untypedForms {
			forms = append(forms, untypedForm{form.sent, form.sent})
		}
		f(ctx, t, c, to, forms)
	})
	withMirror(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, to banyan.Ref[*mirror]) {
		protocol.Pretend(c.Node("a@sim"), protocol.KeepsTypes-1)
		protocol.Pretend(c.Node("b@sim"), protocol.KeepsTypes-1)
		f(ctx, t, c, to, untypedForms)
	})
}

// untypedForms are values, and their terms.
var untypedForms = []untypedForm{
	{"a", []byte("a")},
	{errSample, etf.Tuple{etf.Atom("error"), etf.Atom("banyantest.sample")}},
	{nil, etf.Atom("nil")},
	{true, etf.Atom("true")},
	{int64(300), 300},
	{level(3), 3},
	{float32(0.5), 0.5},
	{[]string{"a"}, etf.List{[]byte("a")}},
	{map[string]any{"a": "b"}, etf.Map{{Key: []byte("a"), Value: []byte("b")}}},
	{circle{[]int{300}}, etf.Tuple{etf.Atom("circle"), etf.List{300}}},
	{optional{[]int{}}, etf.Map(nil)},
	{&square{1}, square{1}},
	{[]any{square{"a"}}, etf.List{square{[]byte("a")}}},
}

func TestUntypedMessages(t *testing.T) {
	withEachPeer(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, to banyan.Ref[*mirror], forms []untypedForm) {
		b, foreign := c.Node("b@sim"), banyan.At[banyan.Foreign]("mirror", "b@sim")
		for how, send := range map[string]func(any) error{
			"Send":     func(m any) error { return banyan.Send(ctx, to.PID(), m) },
			"SendName": func(m any) error { return banyan.SendName(ctx, "mirror", "b@sim", m) },
			"Tell":     func(m any) error { return banyan.Cast(ctx, foreign, banyan.Tell{Term: m}) },
			"Ask":      func(m any) error { _, err := harness.Ask(ctx, to.PID(), m); return err },
		} {
			for _, tc := range forms {
				sent := send(tc.sent)
				time.Sleep(time.Second) //lint:sleep virtual time
				got, err := banyan.Call(b.Context(ctx), banyan.At[*mirror]("mirror", "b@sim"), lastKept{})
				wantSame(t, fmt.Sprintf("%s of %T", how, tc.sent), tc.want, got, errors.Join(sent, err))
			}
		}
		got, err := harness.Ask(ctx, to.PID(), etf.Atom("optional"))
		i := slices.IndexFunc(forms, func(f untypedForm) bool { return reflect.TypeOf(f.sent) == reflect.TypeFor[optional]() })
		wantSame(t, "the reply of TermCall", forms[i].want, got, err)
	})
}

func TestUntypedReplies(t *testing.T) {
	withEachPeer(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, _ banyan.Ref[*mirror], forms []untypedForm) {
		b := c.Node("b@sim")
		p := banyantest.NewProbe(t, b)
		for _, tc := range forms {
			go func() {
				if err := banyantest.Expect[banyan.Request](p, time.Second).Reply(b.Context(ctx), tc.sent); err != nil {
					t.Error(err)
				}
			}()
			got, err := harness.Ask(ctx, p.PID(), 1)
			wantSame(t, fmt.Sprintf("Request.Reply of %T", tc.sent), tc.want, got, err)

			// A typed reply has hints for older nodes too. They ignore them, which a node that pretends does not.
			local, err := banyan.SpawnState(b, &mirror{last: tc.sent})
			if err != nil {
				t.Fatal(err)
			}
			got, err = harness.Ask(ctx, local.PID(), lastKept{})
			wantSame(t, fmt.Sprintf("a typed reply of %T to Ask", tc.sent), tc.sent, got, err)
		}
	})
}

func TestUntypedEvents(t *testing.T) {
	withEachPeer(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, _ banyan.Ref[*mirror], forms []untypedForm) {
		b, got := c.Node("b@sim"), make(chan any, 1)
		m, err := event.Start[any](b, banyan.Name("events"))
		if err == nil {
			err = event.Add(b.Context(ctx), m, "sink", func(context.Context, *banyan.Self) (*eventSink, error) {
				return &eventSink{got}, nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, tc := range forms {
			if err := event.SyncNotify(ctx, banyan.At[*event.Manager[any]]("events", "b@sim"), tc.sent); err != nil {
				t.Fatal(err)
			}
			wantSame(t, fmt.Sprintf("an event of %T", tc.sent), tc.want, <-got, nil)
		}
	})
}
