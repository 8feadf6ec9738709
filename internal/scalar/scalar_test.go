// SPDX-License-Identifier: Apache-2.0

package scalar_test

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/scalar"
	"github.com/banyan-go/banyan/internal/typereg"
)

type colour uint8

type every struct {
	B    bool
	I    int
	I8   int8
	I16  int16
	I32  int32
	I64  int64
	Left map[int]int `etf:"-"`
	U    uint
	U8   colour
	U16  uint16
	U32  uint32
	U64  uint64
	F32  float32
	F64  float64
	S    string
	Data []byte
}

// head is what etf writes before the fields of every.
const head = "\x83h\x10w\x05every"

func layoutOf[T any](t testing.TB, name string) *scalar.Layout {
	t.Helper()
	if err := typereg.Register(reflect.TypeFor[T](), name); err != nil {
		t.Fatal(err)
	}
	return scalar.Of(reflect.TypeFor[T]())
}

func random(r *rand.Rand) every {
	n := func() uint64 { // near a power of two, of either sign
		return (uint64(1)<<r.IntN(65) + r.Uint64N(3) - 1) * (1 - 2*r.Uint64N(2))
	}
	text := func() []byte { return append([]byte(nil), bytes.Repeat([]byte{byte(n())}, r.IntN(4))...) }
	return every{r.IntN(2) == 0, int(n()), int8(n()), int16(n()), int32(n()), int64(n()), nil, uint(n()), colour(n()),
		uint16(n()), uint32(n()), n(), float32(r.NormFloat64()), r.NormFloat64(), string(text()), text()}
}

func TestSameBytesAsETF(t *testing.T) {
	l, r := layoutOf[every](t, "every"), rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		v := random(r)
		want, err := etf.Marshal(v)
		got := l.Append(nil, unsafe.Pointer(&v))
		if size, ok := l.Size(unsafe.Pointer(&v)); err != nil || !ok || size < len(got) || head+string(got) != string(want) {
			t.Fatalf("%+v: size %d, %v\n% x\n% x", v, size, err, got, want)
		}
		var back every
		held, ok := l.Decode(got, unsafe.Pointer(&back))
		damaged := bytes.Clone(got)
		clear(got)
		if !ok || held != len(v.S)+len(v.Data) || !reflect.DeepEqual(back, v) {
			t.Fatalf("%+v is read as %+v, %d, %v", v, back, held, ok)
		}
		agree(t, l, damaged[:r.IntN(len(damaged))])
		damaged[r.IntN(len(damaged))] = byte(r.Uint32())
		agree(t, l, damaged)
	}
}

// agree checks that etf reads the same from all that Decode takes.
func agree(t *testing.T, l *scalar.Layout, fields []byte) {
	var got, want every
	if _, ok := l.Decode(fields, unsafe.Pointer(&got)); !ok {
		return
	}
	if err := etf.Unmarshal(append([]byte(head), fields...), &want); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("% x is read as %+v, by etf as %+v, %v", fields, got, want, err)
	}
}

func FuzzDecode(f *testing.F) {
	l, r := layoutOf[every](f, "every"), rand.New(rand.NewPCG(3, 4))
	for range 8 {
		v := random(r)
		f.Add(l.Append(nil, unsafe.Pointer(&v)))
	}
	f.Fuzz(func(t *testing.T, fields []byte) { agree(t, l, fields) })
}

func TestFloatsThatErlangLacks(t *testing.T) {
	l := layoutOf[every](t, "every")
	for _, v := range []every{{F64: math.NaN()}, {F64: math.Inf(-1)}, {F32: float32(math.Inf(1))}} {
		if _, ok := l.Size(unsafe.Pointer(&v)); ok {
			t.Errorf("%v and %v are written", v.F32, v.F64)
		}
		agree(t, l, l.Append(nil, unsafe.Pointer(&v)))
	}
}

type ownField int

func (ownField) MarshalTerm() (any, error) { return 1, nil }

type ownRecord struct{ N int }

func (*ownRecord) UnmarshalTerm(_, _ any) error { return nil }

type one[T any] struct{ V T }

func TestWhatIsNoScalarRecord(t *testing.T) {
	type represented struct {
		S string `etf:",atom"`
	}
	type optional struct {
		N int `etf:",undefined"`
	}
	type bare struct{}
	for name, l := range map[string]*scalar.Layout{
		"a field with a method":  layoutOf[one[ownField]](t, "a"),
		"a record with a method": layoutOf[ownRecord](t, "b"),
		"an atom":                layoutOf[one[etf.Atom]](t, "c"),
		"a time":                 layoutOf[one[time.Time]](t, "d"),
		"a list":                 layoutOf[one[[]int]](t, "e"),
		"a representation":       layoutOf[represented](t, "f"),
		"an atom for zero":       layoutOf[optional](t, "g"),
		"no fields":              layoutOf[bare](t, "h"),
		"no tag":                 layoutOf[one[int]](t, "{}"),
		"a map":                  layoutOf[one[int8]](t, "#{}"),
	} {
		if l != nil {
			t.Errorf("%s: %+v", name, l)
		}
	}
}
