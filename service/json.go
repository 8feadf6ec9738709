// SPDX-License-Identifier: Apache-2.0

package service

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/banyan-go/banyan/internal/protomsg"
)

// marshalJSON is json.Marshal for what a client receives. A protobuf message without exported fields, which
// json.Marshal would write as an empty object, is written by protojson. All other values keep their form.
func marshalJSON(v any, opts ...jsonv2.Options) ([]byte, error) {
	return jsonv2.Marshal(v, append([]jsonv2.Options{clientJSON}, opts...)...)
}

var clientJSON = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.WithMarshalers(jsonv2.MarshalToFunc(writeMessage)))

// writeMessage writes a message, or a struct that embeds one. It returns errors.ErrUnsupported, which selects the
// default form, unless that form would lose the message's fields.
func writeMessage(out *jsontext.Encoder, m proto.Message) error {
	switch m.(type) {
	case json.Marshaler, jsonv2.MarshalerTo:
		return errors.ErrUnsupported
	}
	v := reflect.ValueOf(m).Elem()
	hidden := hiddenMessage(v)
	if hidden == nil {
		return errors.ErrUnsupported
	}
	// The names of the .proto file are also those that the open API has in its json tags.
	data, err := protojson.MarshalOptions{UseProtoNames: true, AllowPartial: true}.Marshal(hidden)
	if err != nil {
		return err
	}
	if reflect.TypeOf(hidden) == reflect.TypeOf(m) {
		return out.WriteValue(data) // this also removes the white space, which protojson varies by build
	}
	return writeEmbedding(out, m, data)
}

// hiddenMessage returns the message that the addressable v is or embeds, if its fields are not exported.
func hiddenMessage(v reflect.Value) proto.Message {
	if v.Kind() != reflect.Struct {
		return nil
	}
	if t := v.Type(); protomsg.IsOpaque(t) || t == reflect.TypeFor[dynamicpb.Message]() {
		m, _ := reflect.TypeAssert[proto.Message](v.Addr())
		return m
	}
	for f, field := range v.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.Anonymous || name != "" {
			continue
		}
		// The exported fields of an unexported embedded struct are accessible, so search it too.
		if m := hiddenMessage(reflect.Indirect(field)); m != nil {
			return m
		}
	}
	return nil
}

// writeEmbedding writes the fields of a struct together with those of the message that it embeds.
func writeEmbedding(out *jsontext.Encoder, outer proto.Message, embedded []byte) error {
	exceptOuter := jsonv2.MarshalToFunc(func(out *jsontext.Encoder, m proto.Message) error {
		if out.StackDepth() == 0 {
			return errors.ErrUnsupported
		}
		return writeMessage(out, m)
	})
	own, err := jsonv2.Marshal(outer, out.Options(), jsonv2.WithMarshalers(exceptOuter))
	if err != nil {
		return err
	}
	var fields map[string]jsontext.Value
	for _, object := range [][]byte{embedded, own} { // as in Go, an outer field shadows an embedded one
		if err := json.Unmarshal(object, &fields); err != nil {
			return err
		}
	}
	return jsonv2.MarshalEncode(out, fields)
}
