// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"flag"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

var seeds = flag.Int("seeds", 300, "the number of seeds for the property tests")

// generator makes types and values from a seed. Types come in pairs: the newer has more fields, in another order.
type generator struct {
	*rand.Rand
	names, numbers int
	unsavable      bool // may choose types that must be refused
	refused        bool // has done so
}

func newGenerator(seed int) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 32))}
}

var leafTypes = []reflect.Type{reflect.TypeFor[bool](), reflect.TypeFor[int8](), reflect.TypeFor[int](), reflect.TypeFor[uint64](),
	reflect.TypeFor[float32](), reflect.TypeFor[float64](), reflect.TypeFor[string](), reflect.TypeFor[[]byte](), reflect.TypeFor[[4]byte](),
	timeType, reflect.TypeFor[*big.Int](), reflect.TypeFor[netip.Addr](), reflect.TypeFor[tagSet](), reflect.TypeFor[event](), anyType,
	reflect.TypeFor[struct{}](), reflect.TypeFor[stamped]()}

var keyTypes = []reflect.Type{reflect.TypeFor[string](), reflect.TypeFor[int](), reflect.TypeFor[netip.Addr](), reflect.TypeFor[audit]()}

var unsavableTypes = []reflect.Type{reflect.TypeFor[func()](), reflect.TypeFor[chan int](), reflect.TypeFor[bytes.Buffer](), reflect.TypeFor[uintptr]()}

func pick[T any](g *generator, list []T) T { return list[g.IntN(len(list))] }

func (g *generator) types(depth int) (old, next reflect.Type) {
	choice := g.IntN(9)
	switch {
	case g.unsavable && g.IntN(100) == 0:
		old, g.refused = pick(g, unsavableTypes), true
		return old, old
	case depth == 0 || choice < 2:
		old = pick(g, leafTypes)
		return old, old
	case choice < 5:
		return g.structs(depth - 1)
	}
	wrap := [](func(reflect.Type) reflect.Type){reflect.SliceOf, reflect.PointerTo,
		func(t reflect.Type) reflect.Type { return reflect.ArrayOf(2, t) }, nil}[choice-5]
	if key := pick(g, keyTypes); wrap == nil {
		wrap = func(t reflect.Type) reflect.Type { return reflect.MapOf(key, t) }
	}
	old, next = g.types(depth - 1)
	return wrap(old), wrap(next)
}

func (g *generator) structs(depth int) (old, next reflect.Type) {
	var olds, nexts []reflect.StructField
	for i := range 2 + g.IntN(4) {
		g.names++
		f := reflect.StructField{Name: fmt.Sprintf("F%d", g.names), Type: reflect.TypeFor[int]()} // equal elements cannot be told apart
		n := f
		switch {
		case i > 0 && depth > 0 && g.IntN(8) == 0:
			f.Type, n.Type = g.structs(depth - 1)
			f.Anonymous, n.Anonymous = true, true
		case i > 0:
			f.Type, n.Type = g.types(depth)
		}
		nexts = append(nexts, n)
		if i == 0 || g.IntN(3) > 0 {
			olds = append(olds, f)
		}
	}
	g.Shuffle(len(nexts), func(i, j int) { nexts[i], nexts[j] = nexts[j], nexts[i] })
	return reflect.StructOf(olds), reflect.StructOf(nexts)
}

func (g *generator) value(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	g.numbers++
	n := g.numbers
	addr, at := netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), time.Unix(g.Int64N(1<<40)-1<<39, g.Int64N(1e9))
	special := map[reflect.Type][]any{
		timeType:                      {time.Time{}, at.UTC(), at.In(time.FixedZone("Z", 60*(n%600)))},
		reflect.TypeFor[*big.Int]():   {(*big.Int)(nil), new(big.Int).Lsh(big.NewInt(int64(-n)), uint(n%300))},
		reflect.TypeFor[netip.Addr](): {addr, netip.Addr{}},
		reflect.TypeFor[tagSet]():     {tagSet{}, tagSet{[]string{}}, tagSet{[]string{fmt.Sprint(n)}}},
		reflect.TypeFor[event]():      {nil, paid{n}, &paid{n}, &refunded{"x"}, degrees(n)},
		anyType:                       {nil, n, int32(n), g.Float64(), "s", true, addr, paid{n}, []any{n, nil}, map[string]any{"k": []any{}}},
	}
	if list, ok := special[t]; ok {
		if chosen := pick(g, list); chosen != nil {
			v.Set(reflect.ValueOf(chosen))
		}
		return v
	}
	switch size := g.IntN(5) - 1; t.Kind() { // a size of -1 is nil
	case reflect.Bool:
		v.SetBool(size > 0)
	case reflect.Int:
		v.SetInt(int64(n))
	case reflect.Int8:
		v.SetInt(int64(int8(g.Int())))
	case reflect.Uint8, reflect.Uint64:
		v.SetUint(g.Uint64() >> g.IntN(64))
	case reflect.Float32, reflect.Float64:
		v.SetFloat(g.NormFloat64() * float64(size))
	case reflect.String:
		v.SetString(strings.Repeat(pick(g, []string{"é", "\xff", "\x00", magic, string(tableTag)}), size+1))
	case reflect.Struct:
		for i := range t.NumField() {
			v.Field(i).Set(g.value(t.Field(i).Type))
		}
	case reflect.Array:
		for i := range t.Len() {
			v.Index(i).Set(g.value(t.Elem()))
		}
	case reflect.Pointer:
		if size >= 0 {
			v.Set(g.value(t.Elem()).Addr())
		}
	case reflect.Slice:
		if size >= 0 {
			v.Set(reflect.MakeSlice(t, 0, 0))
		}
		for range size {
			v.Set(reflect.Append(v, g.value(t.Elem())))
		}
	case reflect.Map:
		if size >= 0 {
			v.Set(reflect.MakeMap(t))
		}
		for range size {
			v.SetMapIndex(g.value(t.Key()), g.value(t.Elem()))
		}
	}
	return v
}

func TestRoundTripIsEqualOrRefused(t *testing.T) {
	refused := 0
	for seed := range *seeds {
		g := newGenerator(seed)
		g.unsavable = true
		_, typ := g.structs(4)
		if _, err := StateType(reflect.PointerTo(typ)); (err != nil) != g.refused || err != nil && !strings.HasPrefix(err.Error(), "field F") {
			t.Fatalf("seed %d: %v: %v", seed, typ, err)
		}
		if g.refused {
			refused++
			continue
		}
		want, got := g.value(typ).Addr().Interface(), reflect.New(typ).Interface()
		d := stored(t, want)
		d.open(t, got)
		if !reflect.DeepEqual(got, want) || !bytes.Equal(stored(t, got).data, d.data) {
			t.Fatalf("seed %d:\ngot  %+v\nwant %+v", seed, got, want)
		}
	}
	if refused == 0 || refused > *seeds/2 {
		t.Errorf("%d of %d types were refused", refused, *seeds)
	}
}

// widen converts a value of the older type of a pair to the newer one.
func widen(old reflect.Value, t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	switch kind := t.Kind(); {
	case kind == reflect.Struct && t.Name() == "":
		for i := range old.NumField() {
			f, _ := t.FieldByName(old.Type().Field(i).Name)
			v.Field(f.Index[0]).Set(widen(old.Field(i), f.Type))
		}
	case kind == reflect.Array || kind == reflect.Slice && !old.IsNil():
		if kind == reflect.Slice {
			v.Set(reflect.MakeSlice(t, old.Len(), old.Len()))
		}
		for i := range old.Len() {
			v.Index(i).Set(widen(old.Index(i), t.Elem()))
		}
	case kind == reflect.Map && !old.IsNil():
		v.Set(reflect.MakeMap(t))
		for key, elem := range old.Seq2() {
			v.SetMapIndex(key, widen(elem, t.Elem()))
		}
	case kind == reflect.Pointer && !old.IsNil():
		v.Set(widen(old.Elem(), t.Elem()).Addr())
	case old.Type() == t:
		v.Set(old)
	}
	return v
}

// edit makes one change to old as a handler would, and the same change to model, which has the newer type.
func (g *generator) edit(old, model reflect.Value) {
	both := func(f func(v reflect.Value)) { f(old); f(model) }
	switch kind, op := old.Kind(), g.IntN(6); {
	case kind == reflect.Struct && old.Type().Name() == "" && old.NumField() > 0:
		i := g.IntN(old.NumField())
		g.edit(old.Field(i), model.FieldByName(old.Type().Field(i).Name))
	case kind == reflect.Pointer && !old.IsNil() && old.Type() != reflect.TypeFor[*big.Int]():
		g.edit(old.Elem(), model.Elem())
	case kind == reflect.Array || kind == reflect.Slice && old.Len() > 0 && op < 2:
		i := g.IntN(old.Len())
		g.edit(old.Index(i), model.Index(i))
	case kind == reflect.Slice && old.Len() > 0 && op == 2:
		i := g.IntN(old.Len())
		both(func(v reflect.Value) { v.Set(reflect.AppendSlice(v.Slice(0, i), v.Slice(i+1, v.Len()))) })
	case kind == reflect.Slice && old.Len() > 0 && op == 3:
		i, j := g.IntN(old.Len()), g.IntN(old.Len())
		both(func(v reflect.Value) { reflect.Swapper(v.Interface())(i, j) })
	case kind == reflect.Slice:
		elem, i := g.value(old.Type().Elem()), g.IntN(old.Len()+1)
		model.Set(reflect.Append(model, widen(elem, model.Type().Elem())))
		old.Set(reflect.Append(old, elem))
		both(func(v reflect.Value) {
			for j := v.Len() - 1; j > i; j-- {
				reflect.Swapper(v.Interface())(j, j-1)
			}
		})
	case kind == reflect.Map && old.Len() > 0:
		g.editMap(old, model, op)
	default:
		old.Set(g.value(old.Type()))
		model.Set(widen(old, model.Type()))
	}
}

func (g *generator) editMap(old, model reflect.Value, op int) {
	var key reflect.Value
	for k := range old.Seq() {
		if !key.IsValid() || fmt.Sprint(k) < fmt.Sprint(key) { // the same one for a seed
			key = k
		}
	}
	elems := [2]reflect.Value{reflect.New(old.Type().Elem()).Elem(), reflect.New(model.Type().Elem()).Elem()}
	elems[0].Set(old.MapIndex(key))
	elems[1].Set(model.MapIndex(key))
	switch fresh := g.value(key.Type()); {
	case op == 0:
		elems = [2]reflect.Value{}
	case op == 1 && !old.MapIndex(fresh).IsValid(): // move it to another key
		old.SetMapIndex(key, reflect.Value{})
		model.SetMapIndex(key, reflect.Value{})
		key = fresh
	default:
		g.edit(elems[0], elems[1])
	}
	old.SetMapIndex(key, elems[0])
	model.SetMapIndex(key, elems[1])
}

// TestBuildsLoseNothing stores a state with an old build, a new one, the old one again, and reads it with the new one.
func TestBuildsLoseNothing(t *testing.T) {
	for seed := range *seeds {
		g := newGenerator(seed)
		oldType, newType := g.structs(4)
		check := func(step string, d *disk, want reflect.Value) {
			t.Helper()
			got := reflect.New(want.Type())
			d.open(t, got.Interface())
			if !reflect.DeepEqual(got.Elem().Interface(), want.Interface()) {
				t.Fatalf("seed %d: %s:\ngot  %s\nwant %s", seed, step, JSON(d.data), JSON(stored(t, want.Addr().Interface()).data))
			}
		}
		first := g.value(oldType)
		check("the new build reads the old one's state", stored(t, first.Addr().Interface()), widen(first, newType))

		model := g.value(newType)
		d := stored(t, model.Addr().Interface())
		old := reflect.New(oldType)
		tr := d.open(t, old.Interface())
		for turn := range 12 {
			g.edit(old.Elem(), model)
			if g.IntN(4) == 0 { // a failed turn follows this one
				d.save(t, tr, unlimited)
				old.Elem().Set(g.value(oldType))
				if err := tr.RollBack(); err != nil {
					t.Fatal(err)
				}
			}
			d.save(t, tr, unlimited)
			check(fmt.Sprintf("after turn %d of the old build", turn), d, model)
		}
		check("the old build reads its own state", d, old.Elem())
	}
}
