// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/internal/guard"
)

// brittle has all the methods by which a type travels, and all of them panic.
type brittle struct{ N int }

func (brittle) MarshalTerm() (any, error)     { panic("no term") }
func (*brittle) UnmarshalTerm(any, any) error { panic("no value") }

type brittleText struct{ N int }

func (brittleText) MarshalText() ([]byte, error) { panic("no text") }
func (*brittleText) UnmarshalText([]byte) error  { panic("no value") }

type letter struct {
	Text brittleText `etf:",text"`
}

type brittleError struct{ text *string }

func (e brittleError) Error() string { return *e.text }

func init() { register[letter]("letter") }

// TestMethodsPanic: a panic is an error that says whose it is, and the Encoder or Decoder goes on.
func TestMethodsPanic(t *testing.T) {
	var e Encoder
	for want, v := range map[string]any{
		"etf: etf.brittle: MarshalTerm: it panicked: no term":     brittle{},
		"etf: etf.letter.Text: MarshalText: it panicked: no text": letter{},
	} {
		e.Reset(nil, nil)
		err := e.Term(v)
		fails(t, err, want)
		var p *guard.PanicError
		if !errors.As(err, &p) || !strings.Contains(p.Stack, "usercode_test.go") {
			t.Errorf("%v does not say where", err)
		}
		if err := e.Term(1); err != nil || len(e.Bytes()) != 2 {
			t.Error("afterwards:", err)
		}
	}
	decodeFails[brittle](t, 1, "etf: etf.brittle: UnmarshalTerm: it panicked: no value")
	decodeFails[letter](t, Tuple{Atom("letter"), "a"}, "etf: etf.letter.Text: UnmarshalText: it panicked: no value")
	var none error = (*brittleError)(nil)
	for _, err := range []error{brittleError{}, fmt.Errorf("x: %w", none), errors.Join(brittleError{})} {
		var back error
		if data, failed := Marshal(errorField{err}); failed != nil {
			t.Errorf("%T: %v", err, failed)
		} else if failed := Unmarshal(data, &errorField{}); failed != nil {
			t.Errorf("%T: %v", err, failed)
		}
		_ = back
	}
}

type errorField struct{ Err error }

func init() { register[errorField]("errorField") }

type inner struct{ X int }

func (v inner) MarshalTerm() (any, error) { return v.X, nil }

func (v *inner) UnmarshalTerm(t, _ any) error { v.X, _ = t.(int); return nil }

type (
	alone    struct{ inner }
	withMore struct{ Inner }
	Inner    = inner
	several  struct {
		Inner
		Name string
	}
	unknown struct {
		Inner
		Name string
	}
	overrides struct {
		Inner
		Name string
	}
)

func (v overrides) MarshalTerm() (any, error) { return Tuple{v.X, v.Name}, nil }

func (v *overrides) UnmarshalTerm(t, _ any) error {
	q, _ := t.(Tuple)
	v.X, v.Name = q[0].(int), string(q[1].([]byte))
	return nil
}

func init() { register[several]("several") }

// TestEmbeddedMethods: what an embedded type says of itself does not drop the fields beside it.
func TestEmbeddedMethods(t *testing.T) {
	for _, c := range []struct {
		v    any
		want string
	}{
		{alone{inner{1}}, "1"},
		{withMore{inner{1}}, "1"},
		{several{inner{1}, "n"}, `{several,1,<<"n">>}`},
		{overrides{inner{1}, "n"}, `{1,<<"n">>}`},
	} {
		got, err := TermOf(c.v)
		if err != nil || Format(got) != c.want {
			t.Errorf("%T: %s %v, want %s", c.v, Format(got), err, c.want)
		}
	}
	if _, err := Marshal(unknown{}); err == nil || !strings.Contains(err.Error(), "would drop the other fields") {
		t.Error(err)
	}
	want := overrides{inner{2}, "m"}
	data, _ := Marshal(want)
	var back overrides
	if err := Unmarshal(data, &back); err != nil || back != want {
		t.Error(back, err)
	}
}

// branch reads its parts by FromTerm, as most UnmarshalTerms do.
type branch struct {
	N    int
	Kids []branch
	Last *branch
}

func (v branch) MarshalTerm() (any, error) { return Tuple{v.N, v.Kids, v.Last}, nil }

func (v *branch) UnmarshalTerm(t, env any) error {
	branches.Add(1)
	q, ok := t.(Tuple)
	if !ok || len(q) != 3 {
		return errors.New("no branch")
	}
	return errors.Join(FromTerm(q[0], &v.N, env), FromTerm(q[1], &v.Kids, env), FromTerm(q[2], &v.Last, env))
}

var branches atomic.Int64

// TestNestedFromTerm: parts are handed on without being written and read again at each level.
func TestNestedFromTerm(t *testing.T) {
	leaf := branch{N: 1}
	v := leaf
	const levels = 5000
	for i := range levels {
		v = branch{i, []branch{leaf, v}, &branch{N: -i}}
	}
	data, err := Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	branches.Store(0)
	var back branch
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err = Unmarshal(data, &back)
	runtime.ReadMemStats(&after)
	if err != nil || !reflect.DeepEqual(v, back) || branches.Load() != 3*levels+1 {
		t.Fatal(err, branches.Load())
	}
	if cost := after.TotalAlloc - before.TotalAlloc; cost > uint64(100*len(data)) {
		t.Errorf("%d bytes for a value of %d", cost, len(data))
	}
	err = FromTerm(Tuple{1, List{Tuple{1, List{}, 5}}, Atom("nil")}, &back, nil)
	if err == nil || !strings.Contains(err.Error(), "etf.branch: UnmarshalTerm: no branch") {
		t.Error(err)
	}
}
