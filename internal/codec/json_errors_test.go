// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

type editable struct {
	Orders  tableOf[string, paid]
	Small   int8
	Count   uint `place:"N"`
	Ratio   float32
	Complex complex128
	Name    string
	Pair    [2]bool
	Hash    [2]byte
	ByID    map[int]string
	ByFloat map[float64]int
	ByAny   map[dyn]int
	At      time.Time
	Addr    netip.Addr
	Shade   shade
	Way     oneWay
	Raw     json.RawMessage
	Event   event
	Any     dyn
	Chain   *chain
}

var jsonErrors = []struct{ input, want string }{
	{``, `invalid JSON: unexpected end of input`},
	{`null`, `found null, expected an object`},
	{`{} x`, `found the trailing data "x" in line 1, expected the end of the input`},
	{"{\n\"Small\":1,\n}", `invalid JSON in line 2: invalid character ','`},
	{`{"Pair":[true`, `field Pair: invalid JSON: unexpected end of input`},
	{`{"small":1}`, `found the unknown field "small", expected one of Orders, Small, N, Ratio,`},
	{`{"Small":1,"Small":1}`, `field Small: found a duplicate field`},
	{`{"Orders":{"a1":{"Cents":"5"}}}`, `field Orders["a1"].Cents: found the string "5", expected an integer from `},
	{`{"Orders":{"a1":{"Euros":5}}}`, `field Orders["a1"]: found the unknown field "Euros", expected one of Cents`},
	{`{"Orders":{"a":{},"a":{}}}`, `field Orders["a"]: found a duplicate key`},
	{`{"Orders":{"` + strings.Repeat("k", MaxKey) + `":{}}}`, `found a key of 1027 bytes, expected at most 1024`},
	{`{"Small":128}`, `field Small: found the number 128, expected an integer from -128 to 127`},
	{`{"Small":1.5}`, `field Small: found the number 1.5, expected an integer`},
	{`{"Small":null}`, `field Small: found null, expected an integer`},
	{`{"N":-1}`, `field N: found the number -1, expected an integer from 0 to `},
	{`{"Ratio":1e39}`, `field Ratio: found the number 1e39, expected a number that fits float32`},
	{`{"Complex":[1]}`, `field Complex[1]: found the end of the array, expected a number`},
	{`{"Name":"\ud800"}`, `field Name: found invalid UTF-8 or an unpaired surrogate`},
	{"{\"Name\":\"\xff\"}", `field Name: found invalid UTF-8`},
	{`{"Name":{"$base64":"","x":1}}`, `field Name: found the member "x", expected only one "$base64"`},
	{`{"Pair":[true]}`, `field Pair: found an array of length 1, expected an array of length 2`},
	{`{"Pair":[true,true,true]}`, `field Pair: found more than 2 elements`},
	{`{"Pair":[true,0]}`, `field Pair[1]: found the number 0, expected true or false`},
	{`{"Hash":"AQ=="}`, `field Hash: found 1 bytes, expected 2`},
	{`{"Hash":"!"}`, `field Hash: found the string "!", expected base64`},
	{`{"ByID":{"x":""}}`, `field ByID["x"]: invalid key: found the string "x", expected an integer`},
	{`{"ByFloat":{"0":1,"-0":2}}`, `field ByFloat["-0"]: found a duplicate key`},
	{`{"ByFloat":{"NaN":1,"NaN":2}}`, `field ByFloat["NaN"]: found a duplicate key`},
	{`{"ByAny":{"$json:[]":1}}`, `invalid key: found a slice or a map`},
	{`{"At":"today"}`, `field At: found the string "today", expected an RFC 3339 time`},
	{`{"At":"2030-02-30T00:00:00Z"}`, `day out of range`},
	{`{"At":"2030-07-01T00:00:00+01:00[Europe/Berlin]"}`, `field At: found the offset +01:00, expected +02:00`},
	{`{"At":"2030-07-01T00:00:00Z[Europe/Bern]"}`, `field At: found the unknown time zone "Europe/Bern"`},
	{`{"At":{"$cbor":"AQ=="}}`, `field At: found invalid "$cbor" data`},
	{`{"Addr":"1.2.3"}`, `field Addr: found "1.2.3", expected a valid netip.Addr: `},
	{`{"Addr":1}`, `field Addr: found the number 1, expected a string with the text of a netip.Addr`},
	{`{"Shade":"blue"}`, `field Shade: found "blue", expected a valid codec.shade: no such shade`},
	{`{"Raw":{"a"}}`, `field Raw: invalid JSON`},
	{`{"Event":{"Cents":1}}`, `field Event: found an object, expected null or {"$type": ..., "$value": ...}`},
	{`{"Event":{"$type":"int","$value":1}}`, `found the type "int", expected a registered codec.event: codec.refunded, degrees, paid`},
	{`{"Event":{"$type":"paid"}}`, `field Event: found only "$type", expected "$value"`},
	{`{"Event":{"$type":"paid","$value":{},"$value":{}}}`, `field Event: found the member "$value"`},
	{`{"Any":{"$value":1,"$type":"int"}}`, `expected "$type" as its first member`},
	{`{"Any":{"$type":"map[[]int]int","$value":{}}}`, `field Any: found the type "map[[]int]int"`},
	{`{"Any":{"a":[9007199254740993]}}`, `field Any["a"][0]: found the number 9007199254740993, expected a number that fits float64`},
	{`{"Any":}`, `field Any: invalid JSON`},
}

func TestFromJSONErrors(t *testing.T) {
	check := func(input, want string) {
		t.Helper()
		ptr := reflect.ValueOf(&editable{})
		err := typeOfState(t, ptr).FromJSON([]byte(input), ptr)
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 500 || !ptr.Elem().IsZero() {
			t.Errorf("%.80s: got %v, want %s", input, err, want)
		}
	}
	for _, c := range jsonErrors {
		check(c.input, c.want)
	}
	check(`{"Any":`+strings.Repeat("[", maxDepth), "[0][0]...: invalid JSON in line 1: exceeded max depth")
}

func TestToJSONRefusesWhatCannotBeSaved(t *testing.T) {
	cycle, failed := &chain{}, &editable{}
	cycle.Next = cycle
	failed.Orders.set(strings.Repeat("k", MaxKey), paid{})
	for want, s := range map[string]*editable{
		"it contains itself":                     {Chain: cycle},
		"field Event: it holds a codec.stranger": {Event: stranger{}},
		"the key has 1027 bytes":                 failed,
	} {
		ptr := reflect.ValueOf(s)
		if _, err := typeOfState(t, ptr).ToJSON(ptr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
