// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/protomsg"
)

// A generated protobuf message is stored in one of two forms:
//
//   - With the open API, it is a struct like any other. If it has unknown fields, their wire bytes are one more entry,
//     which sorts first. A build that knows those fields reads them from there.
//   - If its fields cannot be saved, as with the opaque API, it is stored as its wire bytes in an Erlang binary.

// unknownName is the name of that entry, in CBOR and in JSON. No field of a generated message can have it.
const unknownName = "$"

var unknownKey = appendString(nil, unknownName)

// byWire writes the term that package etf has for a message, but needs no registration.
var byWire = marshaler{
	tag:  tagTerm,
	name: "proto.Marshal",
	marshal: func(p reflect.Value) ([]byte, error) {
		data, err := protomsg.Marshal(p)
		if err != nil {
			return nil, err
		}
		term, err := etf.Marshal(data)
		return bytes.TrimPrefix(term, []byte{termVersion}), err
	},
	unmarshal: func(p reflect.Value, term []byte) error {
		var data []byte
		if err := termReader(term).Into(&data); err != nil {
			return err
		}
		return protomsg.Unmarshal(p, data)
	},
}

// isProtobufCache reports whether f is one of the fields that a generated message has besides its declared ones.
func isProtobufCache(t reflect.Type, f reflect.StructField) bool {
	return strings.HasPrefix(t.Field(0).Type.PkgPath(), "google.golang.org/protobuf/") &&
		(f.Name == "state" || f.Name == "sizeCache" || f.Name == "unknownFields")
}

// hasOpaqueAPI reports whether t is a generated message whose data is in unexported fields.
func hasOpaqueAPI(t reflect.Type) bool { return protomsg.IsOpaque(t) }

// storedAsWire reports whether p is that of a message in the second form.
func (p *plan) storedAsWire() bool { return p.protobuf && p.marshalers[0].tag == tagTerm }

// needsWire reports whether p has a part that is storedAsWire. Earlier releases could not save such a part, and used
// the marshalers of the type around it.
func (p *plan) needsWire() (found bool) {
	seen := map[*plan]bool{}
	var visit func(_ string, p *plan)
	visit = func(_ string, p *plan) {
		if !seen[p] {
			seen[p] = true
			found = found || p.storedAsWire()
			p.parts(visit)
		}
	}
	visit("", p)
	return found
}

// unknownBytes returns the unknown fields of v, a struct that is a message or embeds one.
func (p *plan) unknownBytes(v reflect.Value) ([]byte, error) {
	if len(p.unknown) == 0 {
		return nil, nil
	}
	for _, f := range p.unknown[1:] {
		if f.in(v).Len() > 0 {
			return nil, at("."+strings.TrimSuffix(f.goPath, "."+f.decl.Name), errSecondMessage)
		}
	}
	return p.unknown[0].in(v).Bytes(), nil
}

var errSecondMessage = errors.New("only the first embedded protobuf message can have unknown fields: " +
	"hold this one in a named field")

// clearUnknown drops the unknown fields of v.
func (p *plan) clearUnknown(v reflect.Value) {
	for _, f := range p.unknown {
		f.in(v).SetZero()
	}
}

// setUnknown gives v the result of unknownBytes, which another build may have written. Fields that this build knows
// replace the values that v has: an earlier build cannot have changed those, so they are not newer.
func (p *plan) setUnknown(v reflect.Value, data []byte) error {
	f := p.unknown[0]
	message := (&field{index: f.index[:len(f.index)-1]}).in(v)
	parsed := reflect.New(message.Type())
	if err := protomsg.Unmarshal(parsed, data); err != nil {
		return fmt.Errorf("the unknown fields of the protobuf message do not fit %v: %w", message.Type(), err)
	}
	for decl, value := range parsed.Elem().Fields() {
		if decl.IsExported() && !value.IsZero() {
			message.FieldByIndex(decl.Index).Set(value)
		}
	}
	f.in(v).SetBytes(bytes.Clone(parsed.Elem().FieldByIndex(f.decl.Index).Bytes()))
	return nil
}

// fieldEntries reads a struct that the encoder has written for p. The entries are parallel to p.fields.
func (r *reader) fieldEntries(p *plan) (entries []entry, unknown []byte) {
	entries = r.entries()
	if len(entries) > len(p.fields) {
		i := slices.IndexFunc(entries, func(e entry) bool { return bytes.Equal(e.key, unknownKey) })
		unknown = (&reader{rest: entries[i].value}).bytes()
		entries = slices.Delete(entries, i, i+1)
	}
	return entries, unknown
}
