// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/liveness"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/db/internal/proof/samples"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/backupfile"
)

// TestStoredForm: keys, definitions, the rows that the database keeps for itself, and backups have the bytes that
// databases in use have.
func TestStoredForm(t *testing.T) {
	key := compound{"a\x00b", -2, 3, true, [3]byte{1, 2, 3}}
	c, err := keyCodecOf(reflect.TypeFor[compound]())
	if err != nil {
		t.Fatal(err)
	}
	samples.Check(t, "key "+c.sig, c.append(nil, reflect.ValueOf(key)))
	f, _ := keyCodecOf(reflect.TypeFor[float64]())
	samples.Check(t, "key float", f.append(nil, reflect.ValueOf(-1.5)))

	def := definition{ID: 1024, Storage: DiskRAM, Copies: 5, Key: "string", Value: "main.Order", Part: "key"}
	if back, err := decodeDefinition(samples.Check(t, "definition", def.encode())); err != nil || !reflect.DeepEqual(back, def) {
		t.Errorf("%+v is read as %+v, %v", def, back, err)
	}
	def.Fields = "{City No}"
	samples.Check(t, "definition with the names of fields", def.encode())
	def.Fields = ""
	n := nodeRow{number: 3, store: 4, ram: 5, state: placement.Up, name: "a@b"}
	if back, err := decodeNode(nodeKey(3), samples.Check(t, "node", n.encode())); err != nil || back != n {
		t.Errorf("%+v is read as %+v, %v", n, back, err)
	}
	stored(t, "home of a group", homeRow{Epoch: 1, Node: 2, Store: 3, Made: true, Stores: []uint64{3, 4}, Lost: 5, Since: 6})
	stored(t, "name", nameRow{Node: 1, Inc: 2, PID: banyan.PID{Node: "a@b", ID: 3, Serial: 4, Creation: 5}, Grant: 6})
	stored(t, "voters on leases", votersRow{Old: []uint64{1}, New: []uint64{1, 2, 3}})
	stored(t, "life of a node", liveness.Row{Inc: 1, State: liveness.Down, Why: "w", Cancelled: 2, Name: "a@b", Lock: liveness.Lock{Machine: "m", Path: "p", Mark: "k"}})
	stored(t, "build of a node", buildRow{RAM: 1, Reads: 2})
	stored(t, "version without founders", versionRow{Now: 1, Next: 2, Since: 3})
	var row etf.Map
	for i, field := range []etf.Atom{"now", "next", "since", "founders"} {
		row = append(row, etf.Pair{Key: field, Value: i + 1})
	}
	founders, err := etf.Marshal(row)
	var version versionRow
	if err := errors.Join(err, etf.Unmarshal(samples.Check(t, "version", founders), &version)); err != nil || version != (versionRow{1, 2, 3}) {
		t.Errorf("a version with the number of founders is read as %+v, %v", version, err)
	}
	samples.Check(t, "envelope", appendEnvelope(nil, isFrame, 7, "a@b"))

	var out bytes.Buffer
	b := backupfile.NewWriter(&out, backupfile.Header{Version: 1})
	for _, err := range []error{b.Table(backupfile.Table{Name: "orders", Definition: def.encode()}),
		b.Row(backupfile.Row{Slot: 7, Key: []byte("key"), Value: []byte("value")}), b.Close()} {
		if err != nil {
			t.Fatal(err)
		}
	}
	const trailer = 25
	samples.Check(t, "frames of a backup", out.Bytes()[len("banyan db backup 1\n"):out.Len()-trailer])
}

// stored is for rows that are terms.
func stored[T any](t *testing.T, name string, v T) {
	t.Helper()
	b, err := etf.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	var back T
	if err := etf.Unmarshal(samples.Check(t, name, b), &back); err != nil || !reflect.DeepEqual(back, v) {
		t.Errorf("%s: %+v is read as %+v, %v", name, v, back, err)
	}
}
