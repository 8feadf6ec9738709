// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/typereg"
)

type (
	impliedLeaf        struct{ N int }
	impliedBase        struct{ ID string }
	impliedExtra       struct{ Note string }
	impliedPair[T any] struct{ A, B T }
	impliedTree        struct{ Children []*impliedTree }

	impliedBinary struct{ n byte }
	impliedJSON   struct{ n int }
	// impliedText has marshalers, but its fields can travel.
	impliedText struct{ N int }
	// impliedPromoted has only the marshalers of the address.
	impliedPromoted struct {
		netip.Addr
		port int
	}
	impliedFailure struct{ Code int }
)

func (b impliedBinary) MarshalBinary() ([]byte, error) { return []byte{b.n}, nil }
func (b *impliedBinary) UnmarshalBinary(data []byte) error {
	b.n = data[0] // panics on empty input
	return nil
}

func (j impliedJSON) MarshalJSON() ([]byte, error) { return []byte(strconv.Itoa(j.n)), nil }
func (j *impliedJSON) UnmarshalJSON(data []byte) (err error) {
	j.n, err = strconv.Atoi(string(data))
	return err
}

func (impliedText) MarshalText() ([]byte, error) { return nil, errors.ErrUnsupported }
func (*impliedText) UnmarshalText([]byte) error  { return errors.ErrUnsupported }

func (impliedLeaf) String() string   { return "leaf" }
func (impliedFailure) Error() string { return "failure" }

// impliedRoundTrip implies T, and returns v as a term and after decoding.
func impliedRoundTrip[T any](t *testing.T, v T) (text string, back T) {
	t.Helper()
	typereg.Imply(reflect.TypeFor[T]())
	data, err := Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	term, _, err := DecodeTerm(data, DefaultLimits())
	err = errors.Join(err, Unmarshal(data, &back))
	if err != nil {
		t.Fatal(err)
	}
	return Format(term), back
}

func TestImpliedTypesRoundTrip(t *testing.T) {
	type order struct {
		impliedBase
		*impliedExtra
		Lines     []*impliedLeaf
		ByKey     map[impliedLeaf][1]impliedPair[string]
		Set       map[netip.Addr]struct{}
		Anonymous struct{ X int }
		Tree      impliedTree
		Prefix    netip.Prefix
		NoAddr    netip.Addr
		URL       *url.URL
		Binary    impliedBinary
		JSON      impliedJSON
		Text      impliedText
	}
	want := order{
		impliedBase: impliedBase{"a"}, impliedExtra: &impliedExtra{"b"}, Lines: []*impliedLeaf{{1}, nil},
		ByKey:     map[impliedLeaf][1]impliedPair[string]{{2}: {{"c", "d"}}},
		Set:       map[netip.Addr]struct{}{netip.MustParseAddr("192.0.2.1"): {}},
		Anonymous: struct{ X int }{3}, Tree: impliedTree{[]*impliedTree{{}}},
		Prefix: netip.MustParsePrefix("192.0.2.0/24"),
		URL:    &url.URL{Scheme: "https", User: url.User("ann"), Host: "example.com"},
		Binary: impliedBinary{4}, JSON: impliedJSON{5}, Text: impliedText{6},
	}
	text, got := impliedRoundTrip(t, want)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, part := range []string{
		`implied_base => #{id => <<"a">>}`, `prefix => <<"192.0.2.0/24">>`, `binary => <<4>>`, `text => #{n => 6}`,
	} {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %s", text, part)
		}
	}
}

func TestImpliedBigNumbersAreExact(t *testing.T) {
	type numbers struct {
		Rat   *big.Rat
		Float *big.Float
	}
	want := numbers{big.NewRat(1, 3), new(big.Float).SetPrec(200).SetRat(big.NewRat(1, 3))}
	if _, got := impliedRoundTrip(t, want); got.Rat.Cmp(want.Rat) != 0 || got.Float.Cmp(want.Float) != 0 {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestImpliedTypesLoseNothingSilently(t *testing.T) {
	type holder struct{ S fmt.Stringer }
	typereg.Imply(reflect.TypeFor[struct {
		A impliedPromoted
		B holder
		C impliedLeaf
		D impliedBinary
	}]())
	if _, err := Marshal(impliedPromoted{port: 1}); err == nil || !strings.Contains(err.Error(), "port") {
		t.Errorf("promoted marshalers: err = %v, want one that names the unexported field", err)
	}
	if _, err := Marshal(holder{&impliedLeaf{}}); err == nil || !strings.Contains(err.Error(), "RegisterType") {
		t.Errorf("in an interface: err = %v, want one that names RegisterType", err)
	}
	if err := FromTerm([]byte{}, new(impliedBinary), nil); err == nil {
		t.Error("a panic in UnmarshalBinary is not reported")
	}
}

func TestImpliedErrorStaysAnError(t *testing.T) {
	typereg.Imply(reflect.TypeFor[impliedFailure]())
	if term, err := TermOf(List{impliedFailure{1}}); err != nil || !strings.HasPrefix(Format(term), "[{error,") {
		t.Errorf("got %s, %v; want [{error, Reason}]", Format(term), err)
	}
}

func TestRegistrationOverridesImpliedForm(t *testing.T) {
	type (
		before struct{ N int }
		after  struct{ N int }
		outer  struct {
			Before before
			After  []after
		}
	)
	if _, _, ok := typereg.Name(reflect.TypeFor[after]()); ok {
		t.Skip("an earlier run of this test has registered the type")
	}
	var e Encoder // remembers the last plan
	check := func(want string) {
		t.Helper()
		v := outer{before{1}, []after{{2}}}
		if text, back := impliedRoundTrip(t, v); text != want || !reflect.DeepEqual(back, v) {
			t.Errorf("got %s and %v, want %s and %v", text, back, want, v)
		}
		e.Reset(nil, nil)
		e.Version()
		if err := e.Pointer(&v); err != nil {
			t.Fatal(err)
		}
		if term, _, err := DecodeTerm(e.buf, DefaultLimits()); err != nil || Format(term) != want {
			t.Errorf("a reused Encoder wrote %s, %v; want %s", Format(term), err, want)
		}
	}
	if err := typereg.Register(reflect.TypeFor[before](), "before"); err != nil {
		t.Fatal(err)
	}
	check("#{'after' => [#{n => 2}],before => {before,1}}")
	if err := typereg.Register(reflect.TypeFor[after](), "later"); err != nil {
		t.Fatal(err)
	}
	check("#{'after' => [{later,2}],before => {before,1}}")
}
