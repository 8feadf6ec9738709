// SPDX-License-Identifier: Apache-2.0

package place

import (
	"encoding/json"
	"strings"
	"testing"
)

// shelfOfMay is a state as an older program saved it: by its exported fields.
type shelfOfMay struct {
	Euros int
	Owner string
}

// pricedShelf is what became of it: another name, another field, and a form of its own.
type pricedShelf struct {
	Cents int64
	Owner string
}

func (s *pricedShelf) Snapshot() (version int, data []byte, err error) {
	data, err = json.Marshal(s)
	return 1, data, err
}

func (s *pricedShelf) Restore(version int, data []byte) error {
	if version == 0 {
		var old shelfOfMay
		err := ReadFields(data, &old)
		s.Cents, s.Owner = int64(old.Euros)*100, old.Owner
		return err
	}
	return json.Unmarshal(data, s)
}

// TestStateIsConverted: a state whose type has changed is made of what was saved of the older one; what cannot be read
// is refused with the field's name, and nothing is changed.
func TestStateIsConverted(t *testing.T) {
	saved, err := fields(&shelfOfMay{7, "ann"})
	if err != nil {
		t.Fatal(err)
	}
	restored := func(state any, from State) error { //lint:any of the user's type
		return savedState{state}.restore(snapshot{from.Version, from.Data})
	}
	var now, later pricedShelf
	if err := restored(&now, State{Data: saved}); err != nil || now != (pricedShelf{700, "ann"}) {
		t.Errorf("%+v, %v", now, err)
	}
	version, data, err := now.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := restored(&later, State{Version: version, Data: data}); err != nil || later != now {
		t.Errorf("what was converted is saved and read as %+v, %v", later, err)
	}
	renamed := struct{ Owner string }{}
	if err := restored(&renamed, State{Data: saved}); err != nil || renamed.Owner != "ann" {
		t.Errorf("under another type's name: %+v, %v", renamed, err)
	}
	changed := struct{ Owner, Euros string }{Owner: "bob"}
	if err := restored(&changed, State{Data: saved}); err == nil || !strings.Contains(err.Error(), "Euros") || changed.Owner != "bob" {
		t.Errorf("a field of another type: %+v, %v", changed, err)
	}
}
