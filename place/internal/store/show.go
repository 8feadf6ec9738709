// SPDX-License-Identifier: Apache-2.0

package store

import (
	"encoding/json"
	"reflect"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/external"
)

const shardsTable = "banyan_place_shards"

func isShown(family string) bool {
	return family == familyState || family == familyLog || family == familyCut || strings.HasPrefix(family, familyTable)
}

// showRow renders states, the elements of their maps and the entries of logs, for an engine whose tables people query.
func showRow(key, encoded []byte) (s external.Shown) {
	var k rowKey
	var stored []byte
	if !hooks.DecodeKey(key, &k) || !isShown(k.Family) || etf.Unmarshal(encoded, &stored) != nil {
		return s
	}
	_, s.Kind, _ = strings.Cut(k.Space, "/")
	s.Key = k.Name
	var value codec.View
	switch kind := s.Kind; {
	case k.Family == familyCut:
		s.Cursor = k.Sub
	case k.Family == familyLog:
		e := decodeLogEntry(k.Name, k.Sub, stored)
		if e.IsEdit() || e.isID() {
			return external.Shown{}
		}
		s.Log, s.Cursor, s.UnixMicro = e.Log, string(e.Seq), e.At
		value = codec.ViewOf(e.Data, func() codec.Shape { return shapeOf(kind, e.Log, (*codec.Type).Shape) })
	case k.Family != familyState:
		element := codec.ItemView([]byte(k.Sub), func() codec.Shape { return nil })
		s.Element, s.TypedElement = element.Plain, element.Typed
		if s.Element == nil {
			return external.Shown{}
		}
		value = codec.ItemView(stored, func() codec.Shape { return shapeOf(kind, "", (*codec.Type).ElementShape) })
	default:
		var row recordRow
		if etf.Unmarshal(stored, &row) != nil {
			return s
		}
		value = codec.ViewOf(row.Data, func() codec.Shape { return shapeOf(kind, "", (*codec.Type).Shape) })
		if value.Plain == nil && json.Valid(row.Data) { // of a Snapshot method
			value.Plain = row.Data
		}
	}
	s.JSON, s.TypedJSON = value.Plain, value.Typed
	return s
}

type shownKey struct{ kind, log string }

// shownTypes maps a shownKey to a reflect.Type. It belongs to the program and not to a node, because a restore writes
// rows before the node has started its kinds.
var shownTypes sync.Map

// ShowAs declares the type of the entries of a log or, if log is empty, of the states of a kind.
func ShowAs(kind, log string, t reflect.Type) { shownTypes.Store(shownKey{kind, log}, t) }

func shapeOf(kind, log string, part func(*codec.Type) codec.Shape) codec.Shape {
	declared, _ := shownTypes.Load(shownKey{kind, log})
	t, ok := declared.(reflect.Type)
	if !ok {
		return nil
	}
	compile := codec.StateType
	if log != "" {
		compile = codec.ValueType
	}
	compiled, err := compile(t)
	if err != nil {
		return nil
	}
	return part(compiled)
}
