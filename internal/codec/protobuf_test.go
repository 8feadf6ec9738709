// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"

	opaque "google.golang.org/protobuf/cmd/protoc-gen-go/testdata/nameclash/test_name_clash_opaque3"
	open "google.golang.org/protobuf/cmd/protoc-gen-go/testdata/nameclash/test_name_clash_open3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"
)

// withUnknown adds a varint field that m may not have.
func withUnknown[M proto.Message](m M, number protowire.Number, value uint64) M {
	m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), value))
	return m
}

func opaqueMessage(n int32) *opaque.M0 { return opaque.M0_builder{I1: n}.Build() }

func equalProto(t *testing.T, got, want proto.Message) {
	t.Helper()
	if !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

type protoState struct {
	Open       *open.M1
	Opaque     *opaque.M0
	Empty      *opaque.M0
	Marshaled  *structpb.Value
	Extendable *descriptorpb.FileOptions
}

func newProtoState() *protoState {
	return &protoState{
		Open:       withUnknown(&open.M1{Foo: withUnknown(&open.M0{I1: 1}, 20, 2)}, 21, 3),
		Opaque:     withUnknown(opaqueMessage(4), 22, 5),
		Empty:      opaqueMessage(0),
		Marshaled:  withUnknown(structpb.NewStringValue("tea"), 23, 6),
		Extendable: &descriptorpb.FileOptions{GoPackage: new("shop")},
	}
}

func checkProtoState(t *testing.T, got *protoState) {
	t.Helper()
	want := newProtoState()
	equalProto(t, got.Open, want.Open)
	equalProto(t, got.Opaque, want.Opaque)
	equalProto(t, got.Empty, want.Empty)
	equalProto(t, got.Marshaled, want.Marshaled)
	equalProto(t, got.Extendable, want.Extendable)
}

func TestProtobufReadsBackEqual(t *testing.T) {
	state := new(protoState)
	tracker := stored(t, newProtoState()).open(t, state)
	checkProtoState(t, state)
	if tracker.Changed() {
		t.Error("filling the caches of the messages counts as a change")
	}

	text, err := tracker.typ.ToJSON(reflect.ValueOf(state))
	if err != nil {
		t.Fatal(err)
	}
	if want := `"Opaque":{"$protobuf":"CASwAQU="},"Empty":{"$protobuf":""}`; !strings.Contains(string(text), want) {
		t.Errorf("got %s, want it to have %s", text, want)
	}
	imported := new(protoState)
	if err := tracker.typ.FromJSON(text, reflect.ValueOf(imported)); err != nil {
		t.Fatal(err)
	}
	checkProtoState(t, imported)

	data, err := tracker.typ.Marshal(reflect.ValueOf(state).Elem())
	if err != nil {
		t.Fatal(err)
	}
	message := new(protoState)
	if err := tracker.typ.UnmarshalWhole(data, reflect.ValueOf(message).Elem(), nil, nil); err != nil {
		t.Fatal(err)
	}
	checkProtoState(t, message)
}

func TestProtobufFormat(t *testing.T) {
	text, err := os.ReadFile("testdata/protobuf.hex")
	if err != nil {
		t.Fatal(err)
	}
	sample, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	state := new(protoState)
	(&disk{data: sample}).open(t, state)
	checkProtoState(t, state)
}

func TestLaterBuildReadsUnknownProtobufFields(t *testing.T) {
	type earlier struct{ Limit *emptypb.Empty }
	type later struct{ Limit *durationpb.Duration }
	d := stored(t, &later{&durationpb.Duration{Seconds: 1, Nanos: 2}})

	// The earlier build keeps both fields, and stores a message in which a later caller has set the first.
	var state earlier
	tracker := d.open(t, &state)
	state.Limit = withUnknown(&emptypb.Empty{}, 1, 60)
	d.save(t, tracker, unlimited)
	equalProto(t, read[later](t, d).Limit, &durationpb.Duration{Seconds: 60, Nanos: 2})
}

func TestProtobufRollsBack(t *testing.T) {
	type state struct {
		durationpb.Duration
		Open   *open.M0
		Opaque *opaque.M0
	}
	s := &state{Open: &open.M0{I1: 1}, Opaque: opaqueMessage(2)}
	withUnknown(&s.Duration, 9, 3)
	tracker := new(disk).open(t, s)
	withUnknown(&s.Duration, 9, 4)
	withUnknown(s.Open, 9, 5)
	s.Opaque.SetI1(6)
	if err := tracker.RollBack(); err != nil {
		t.Fatal(err)
	}
	equalProto(t, &s.Duration, withUnknown(&durationpb.Duration{}, 9, 3))
	equalProto(t, s.Open, &open.M0{I1: 1})
	equalProto(t, s.Opaque, opaqueMessage(2))
}

func TestProtobufMessageAsState(t *testing.T) {
	gotOpen, gotOpaque := new(open.M0), new(opaque.M0)
	stored(t, withUnknown(&open.M0{I1: 1}, 9, 2)).open(t, gotOpen)
	equalProto(t, gotOpen, withUnknown(&open.M0{I1: 1}, 9, 2))
	stored(t, opaqueMessage(3)).open(t, gotOpaque)
	equalProto(t, gotOpaque, opaqueMessage(3))

	type embedding struct{ opaque.M0 }
	var want, got embedding
	want.SetI1(4)
	stored(t, &want).open(t, &got)
	equalProto(t, &got.M0, &want.M0)
}

func TestSecondEmbeddedProtobufMessageRefusesUnknownFields(t *testing.T) {
	var s struct {
		durationpb.Duration
		open.M0
	}
	tracker := new(disk).open(t, &s)
	withUnknown(&s.M0, 9, 1)
	if _, _, err := tracker.Capture(unlimited, true); err == nil || !strings.Contains(err.Error(), "named field") {
		t.Errorf("got %v, want a refusal", err)
	}
}

// wrappedMessage is how a program of an earlier release could store the opaque API.
type wrappedMessage struct{ M *opaque.M0 }

func (w wrappedMessage) MarshalBinary() ([]byte, error) { return proto.Marshal(w.M) }

func (w *wrappedMessage) UnmarshalBinary(data []byte) error {
	w.M = new(opaque.M0)
	return proto.Unmarshal(data, w.M)
}

func TestWrapperOfProtobufKeepsItsForm(t *testing.T) {
	type state struct{ W wrappedMessage }
	got := stored(t, &state{wrappedMessage{opaqueMessage(1)}}).data
	want := appendBytes(appendTag(appendString(appendLen([]byte(magic), majorMap, 1), "W"), tagBinary), []byte{8, 1})
	if !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestProtobufSchemaAcrossAPIs(t *testing.T) {
	type withOpen struct{ M *open.M0 }
	type withOpaque struct{ M *opaque.M0 }
	check := func(typ reflect.Type, earlier Schema) error {
		now, err := StateType(typ)
		if err != nil {
			t.Fatal(err)
		}
		return now.Check(History{All: []Schema{earlier}}, nil)
	}
	if err := check(reflect.TypeFor[*withOpaque](), schemaOf[withOpaque](t)); err != nil {
		t.Error(err)
	}
	if check(reflect.TypeFor[*withOpaque](), schemaOf[withOpen](t)) == nil {
		t.Error("the opaque API cannot read the fields of the open one, but was accepted")
	}
	if err := check(reflect.TypeFor[*withOpen](), schemaOf[withOpaque](t)); err != nil {
		t.Error(err)
	}
	equalProto(t, read[withOpen](t, stored(t, &withOpaque{opaqueMessage(7)})).M, &open.M0{I1: 7})
}

func TestProtobufOneofNeedsNoRegistration(t *testing.T) {
	type state struct{ M *open.M5 }
	want := &open.M5{GetGetGetFoo: &open.M5_GetGetFoo_{GetGetFoo_: 7}}
	equalProto(t, read[state](t, stored(t, &state{want})).M, want)
}

func TestEmptyProtobufValueWithFilledCaches(t *testing.T) {
	type state struct{ V *structpb.Value }
	empty := new(structpb.Value)
	proto.Size(empty)
	equalProto(t, read[state](t, stored(t, &state{empty})).V, empty)
}
