// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/typereg"
)

type dyn = any

// shade is an enum whose text covers only some values.
type shade int

func (s shade) MarshalText() ([]byte, error) { return []byte([]string{"red", "green"}[s]), nil }
func (s *shade) UnmarshalText(b []byte) error {
	*s = shade(slices.Index([]string{"red", "green"}, string(b)))
	if *s < 0 {
		return errors.New("no such shade")
	}
	return nil
}

type (
	namedLikeBuiltin int
	firstOfName      int
	secondOfName     int
)

func init() {
	typereg.RegisterStored(reflect.TypeFor[namedLikeBuiltin](), "int8")
	typereg.RegisterStored(reflect.TypeFor[firstOfName](), "twin")
	typereg.RegisterStored(reflect.TypeFor[secondOfName](), "twin")
}

func typeOfState(t testing.TB, ptr reflect.Value) *Type {
	t.Helper()
	typ, err := StateType(ptr.Type())
	if err != nil {
		t.Fatal(err)
	}
	return typ
}

// encodingOf returns the encoding of a state, followed by the elements of its tables.
func encodingOf(t *testing.T, ptr reflect.Value) []byte {
	t.Helper()
	tr := typeOfState(t, ptr).New(ptr, nil)
	b, err := tr.encode()
	if err != nil {
		t.Fatal(err)
	}
	for i := range tr.typ.tables {
		if table := *tr.slot(i); table != nil {
			for _, key := range sortedKeys(table.elements) {
				b = append(append(appendInt(b, int64(i)), key...), table.elements[key]...)
			}
		}
	}
	return b
}

// roundTripJSON returns the JSON of a state, and checks that it reads back equal, also when it is indented.
func roundTripJSON(t *testing.T, ptr reflect.Value) string {
	t.Helper()
	typ := typeOfState(t, ptr)
	data, err := typ.ToJSON(ptr)
	if err != nil || bytes.ContainsAny(data, "\r\n") {
		t.Fatalf("%s: %v", data, err)
	}
	inputs := [][]byte{data}
	if len(data) < 1<<16 { // indentation is quadratic in the depth
		var indented bytes.Buffer
		if err := json.Indent(&indented, data, "", " "); err != nil && bytes.Count(data, []byte("["))+bytes.Count(data, []byte("{")) < 10_000 {
			t.Fatalf("%s: %v", data, err)
		} else if err == nil {
			inputs = append(inputs, indented.Bytes())
		}
	}
	for _, input := range inputs {
		back := reflect.New(ptr.Type().Elem())
		if err := typ.FromJSON(input, back); err != nil {
			t.Fatalf("%s: %v", input, err)
		}
		again, err := typ.ToJSON(back)
		if err != nil || !bytes.Equal(again, data) || !bytes.Equal(encodingOf(t, back), encodingOf(t, ptr)) {
			t.Fatalf("%s\nreads back as\n%s: %v", input, again, err)
		}
	}
	return string(data)
}

func holding(t reflect.Type) reflect.Value {
	return reflect.New(reflect.StructOf([]reflect.StructField{{Name: "F", Type: t}}))
}

// TestJSONForms pins the forms, which operators keep in files.
func TestJSONForms(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2030, 1, 2, 3, 4, 5, 6e8, time.UTC)
	var table tableOf[int, line]
	table.set(10, line{})
	table.set(9, line{})
	type tagged struct {
		Z int `json:"-"`
		A int `place:"Stored"`
	}
	for _, c := range []struct {
		value dyn
		want  string
	}{
		{tagged{1, 2}, `{"Z":1,"Stored":2}`},
		{uint64(math.MaxUint64), `18446744073709551615`},
		{[]float64{0.1, math.Copysign(0, -1), 1e21, math.NaN(), math.Inf(1)}, `[0.1,-0,1e+21,"NaN","Infinity"]`},
		{complex64(0.1 + 2i), `[0.1,2]`},
		{[]string{"<é>\n\x1b\ufffd", "\xff"}, `["<é>\n\u001b` + "\ufffd" + `",{"$base64":"/w=="}]`},
		{[][]byte{nil, {}, {1}}, `[null,"","AQ=="]`},
		{[]**int{nil, new(*int), new(new(1))}, `[null,{"$pointer":null},1]`},
		{&map[string]int{"$pointer": 1}, `{"$pointer":{"$pointer":1}}`},
		{map[string]int{"b": 1, "\xff": 2, "$json:": 3}, `{"$json:\"$json:\"":3,"$json:{\"$base64\":\"/w==\"}":2,"b":1}`},
		{map[float64]bool{10: true, 2.5: true, math.NaN(): false}, `{"NaN":false,"2.5":true,"10":true}`},
		{map[bool]int{true: 1}, `{"true":1}`},
		{map[[2]int]int{{1, 2}: 3}, `{"[1,2]":3}`},
		{map[shade]shade{1: 0, 7: 8}, `{"green":"red","$json:7":8}`},
		{map[dyn]int{"a": 1, true: 2}, `{"$json:true":2,"a":1}`},
		{map[netip.Addr]int{netip.MustParseAddr("::1"): 1}, `{"::1":1}`},
		{table, fmt.Sprintf(`{"9":%s,"10":%[1]s}`, roundTripJSON(t, reflect.ValueOf(&line{})))},
		{tableOf[int, int]{}, `{}`},
		{at, `"2030-01-02T03:04:05.6Z"`},
		{at.In(berlin), `"2030-01-02T04:04:05.6+01:00[Europe/Berlin]"`},
		{at.In(time.FixedZone("", 0)), `"2030-01-02T03:04:05.6+00:00"`},
		{at.In(time.FixedZone("CET", 3600)), `"2030-01-02T04:04:05.6+01:00[_name=CET]"`},
		{at.Local(), `"` + at.Local().Format(clockLayout+"-07:00") + `[Local]"`},
		{time.Date(1800, 1, 1, 0, 0, 0, 0, berlin), `"1800-01-01T00:00:00+00:53:28[Europe/Berlin]"`},
		{time.Unix(1<<40, 0).UTC(), `{"$cbor":"2boAghsAAAEAAAAAAAA="}`},
		{90 * time.Minute, `"1h30m0s"`},
		{[]*big.Int{nil, new(big.Int), big.NewInt(-4)}, `[null,"0","-4"]`},
		{&url.URL{Scheme: "https", Host: "example.com"}, `"https://example.com"`},
		{[]net.IP{net.ParseIP("10.0.0.1"), {10, 0, 0, 1}}, `["10.0.0.1",{"$base64":"CgAAAQ=="}]`},
		{[]error{nil, errors.New("late")}, `[null,"late"]`},
		{[]json.RawMessage{nil, []byte(`{"a":1}`), []byte(`[ ]`), []byte(`null`)}, `[null,{"a":1},{"$text":"[ ]"},{"$text":"null"}]`},
		{tagSet{[]string{"a"}}, `["a"]`},
		{login{"ann", ""}, `{"User":"ann","Secret":""}`},
		{[]account{{User: "a"}, {User: "a", Hash: "h"}}, `["a",{"$cbor":"2boEgtm6EkMiYSKhZEhhc2hhaA=="}]`},
		{[]event{paid{1}, (*paid)(nil)}, `[{"$type":"paid","$value":{"Cents":1}},{"$type":"*paid","$value":null}]`},
		{[]dyn{nil, 1.0, 1e19, "a", map[string]dyn{"$ref": []dyn{true}}}, `[null,1,10000000000000000000,"a",{"$ref":[true]}]`},
		{[]dyn{1, map[string]dyn{"$type": "x"}}, `[{"$type":"int","$value":1},{"$type":"map[string]any","$value":{"$type":"x"}}]`},
		{[]dyn{namedLikeBuiltin(1), secondOfName(2)}, `[{"$type":"\"int8\"","$value":1},{"$type":"twin(codec.secondOfName)","$value":2}]`},
	} {
		ptr := holding(reflect.TypeOf(c.value))
		ptr.Elem().Field(0).Set(reflect.ValueOf(c.value))
		equal(t, roundTripJSON(t, ptr), `{"F":`+c.want+`}`)
	}
}

func TestJSONRoundTrip(t *testing.T) {
	needs.Time(t)
	roundTripJSON(t, reflect.ValueOf(everythingSample()))
	roundTripJSON(t, reflect.ValueOf(new(everything)))
	roundTripJSON(t, reflect.ValueOf(releasedSample()))
	roundTripJSON(t, reflect.ValueOf(&map[string]int{"a": 1}))
	roundTripJSON(t, reflect.ValueOf(big.NewInt(5)))
	roundTripJSON(t, reflect.ValueOf(&one[*big.Float]{new(big.Float).SetPrec(200).SetMode(big.ToZero).SetInt64(7)}))
	var long *chain
	for i := range 10_000 { // the limit of encoding/json
		long = &chain{i, long}
	}
	roundTripJSON(t, reflect.ValueOf(long))
	for seed := range *seeds {
		g := newGenerator(seed)
		_, typ := g.structs(4)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			roundTripJSON(t, g.value(typ).Addr())
			var s one[tableOf[audit, []event]]
			for range g.IntN(4) {
				s.F.set(g.value(reflect.TypeFor[audit]()).Interface().(audit), g.value(reflect.TypeFor[[]event]()).Interface().([]event))
			}
			roundTripJSON(t, reflect.ValueOf(&s))
		})
	}
}

func TestImportWritesAllRows(t *testing.T) {
	s := &shelves{}
	ptr := reflect.ValueOf(s)
	typ := typeOfState(t, ptr)
	if err := typ.FromJSON([]byte(`{"A":{"1":"a","2":""},"B":{"3":"c"}}`), ptr); err != nil {
		t.Fatal(err)
	}
	tr, d := typ.New(ptr, nil), &disk{}
	if err := tr.Begin(); err != nil {
		t.Fatal(err)
	}
	if c := d.save(t, tr, unlimited); len(c.Rows) != 3 || len(c.Tables) != 2 || c.Tables[0] == c.Tables[1] {
		t.Errorf("got %+v", c)
	}
	got := read[shelves](t, d)
	equal(t, got.A.all(), map[int]string{1: "a", 2: ""})
	equal(t, got.B.all(), map[int]string{3: "c"})
}

func TestHasUnknown(t *testing.T) {
	inTable := &cart[taxedLine]{}
	inTable.Table.set("a", taxedLine{"a", 1, 2})
	type tableOnly struct{ Table tableOf[string, taxedLine] }
	d := stored(t, &tableOnly{inTable.Table})
	equal(t, d.open(t, &tableOnly{}).HasUnknown(), false)
	equal(t, d.open(t, &struct{ Table tableOf[string, line] }{}).HasUnknown(), true)
	equal(t, d.open(t, &struct{ Table tableOf[string, line] }{}, "Table.Tax").HasUnknown(), false)
	equal(t, d.open(t, &struct{ N int }{}).HasUnknown(), true)

	d = stored(t, &one[[]taxedLine]{[]taxedLine{{"a", 1, 2}}})
	equal(t, d.open(t, &one[[]taxedLine]{}).HasUnknown(), false)
	equal(t, d.open(t, &one[[]line]{}).HasUnknown(), true)
	equal(t, d.open(t, &one[[]line]{}, "F.Tax").HasUnknown(), false)
}

// FuzzFromJSON checks that no input panics, and that whatever is accepted can be exported and imported again.
func FuzzFromJSON(f *testing.F) {
	shop := &cart[taxedLine]{Lines: []taxedLine{{"a", 1, 2}}}
	shop.Table.set("c", taxedLine{"c", 5, 6})
	states := []reflect.Value{reflect.ValueOf(everythingSample()), reflect.ValueOf(shop), reflect.ValueOf(&editable{})}
	for _, ptr := range states {
		data, err := typeOfState(f, ptr).ToJSON(ptr)
		var fields map[string]json.RawMessage
		if err := errors.Join(err, json.Unmarshal(data, &fields)); err != nil {
			f.Fatal(err)
		}
		for _, name := range sortedKeys(fields) { // small inputs mutate better
			f.Add(fmt.Appendf(nil, `{%q:%s}`, name, fields[name]))
		}
	}
	for _, c := range jsonErrors {
		f.Add([]byte(c.input))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, state := range states {
			ptr := reflect.New(state.Type().Elem())
			if typeOfState(t, ptr).FromJSON(data, ptr) != nil {
				continue
			}
			loaded := reflect.New(state.Type().Elem()) // a zone or a marshaler may normalize the value once
			stored(t, ptr.Interface()).open(t, loaded.Interface())
			roundTripJSON(t, loaded)
		}
	})
}
