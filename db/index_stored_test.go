// SPDX-License-Identifier: Apache-2.0

package db

import (
	"reflect"
	"testing"
	"time"

	"github.com/banyan-go/banyan/db/internal/proof/samples"
	"github.com/banyan-go/banyan/db/internal/txn"
)

func TestStoredIndex(t *testing.T) {
	stored := storedIndex{Name: "due", Type: "{string time}", Unique: true, ID: 1025, Complete: 2, Functions: [][]byte{{1, 2}}}
	stored.Leader, stored.Contender = []byte{1, 2}, []byte{3}
	def := definition{ID: 1024, Copies: 3, Key: "int", Value: "main.Order", Part: "key"}
	def.revised = revised{Revision: 3, Indexes: []storedIndex{stored}}
	if back, err := decodeDefinition(samples.Check(t, "definition with an index", def.encode())); err != nil || !reflect.DeepEqual(back, def) {
		t.Errorf("%+v is read as %+v, %v", def, back, err)
	}
	m := mark{revision: 300, emptied: true}
	want(t, decodeMark(0, samples.Check(t, "mark of a revised table", m.encode())), m)

	type dueAt struct {
		Customer string
		At       time.Time
	}
	codec, err := indexCodecOf(reflect.TypeFor[dueAt]())
	want(t, []any{codec.sig, err}, []any{stored.Type, nil})
	table := &untypedTable{}
	table.bind(def.ref("orders"))
	keys, row := table.keysOf(&stored), append(txn.Prefix(7, def.ID), "key"...)
	value := codec.encode(&dueAt{"ann", time.Unix(1_800_000_000, 5)})
	samples.Check(t, "key of a unique index entry", keys.entry(value, row))
	keys.unique = false
	samples.Check(t, "key of an index entry", keys.entry(value, row))
	samples.Check(t, "key of an index record", keys.record(row))
	samples.Check(t, "key of an unchecked row", keys.unchecked(row))
	samples.Check(t, "key of a pending index entry", keys.pending(row))
}
