// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
)

// ReadFields sets the fields of old, a pointer to a struct, from the data that Restore gets with version 0. Fields are
// matched by name. Those that are not stored stay as they are, and after an error all do. A Restore method uses it to
// read the state itself, and to read fields that the state no longer has:
//
//	func (s *Shelf) Restore(_ int, data []byte) error {
//		var old struct{ Euros *int }
//		if err := errors.Join(place.ReadFields(data, s), place.ReadFields(data, &old)); err != nil {
//			return err
//		}
//		if old.Euros != nil { // declared with place.Drop("Euros")
//			s.Cents = int64(*old.Euros) * 100
//		}
//		return nil
//	}
func ReadFields(data []byte, old any) error { //lint:any of the user's type
	t, err := codec.StateType(reflect.TypeOf(old))
	if v := reflect.ValueOf(old); err == nil && v.IsNil() {
		err = errNilState
	} else if err == nil {
		err = t.Read(data, v.Elem())
	}
	if err != nil {
		return fmt.Errorf("place: read fields into %T: %w", old, err)
	}
	return nil
}

var errNilState = errors.New("it is nil")

// fieldState is a state whose fields are saved.
type fieldState struct {
	*codec.Tracker
	restorer Restorer // may be nil
	// renamed decides about stored data that looks as if a field had been renamed.
	renamed func(list []codec.Rename, legacy bool) error
}

func (s *fieldState) load(version int, data []byte) (differs bool, err error) {
	switch {
	case s.restorer != nil && version == 0:
		return s.Adopt(data, func(data []byte) error { return restore(s.restorer, 0, data) })
	case s.restorer != nil:
		return true, restore(s.restorer, version, data)
	case version != 0:
		return false, fmt.Errorf("a Snapshot method wrote it, with version %d: give the state a Restore method that reads that", version)
	}
	loaded, err := s.Load(data)
	if err == nil && len(loaded.Renames) > 0 {
		err = s.renamed(loaded.Renames, codec.IsLegacy(data))
	}
	return loaded.Incomplete, err
}

func (s *fieldState) capture(to codec.Target, force bool) (captured, bool, error) {
	c, changed, err := s.Capture(to, force)
	return captured{Capture: c}, changed, err
}

func (s *fieldState) begin() error                 { return s.Begin() }
func (s *fieldState) rollBack() bool               { return s.RollBack() == nil }
func (s *fieldState) changed() bool                { return s.Changed() }
func (s *fieldState) empty() bool                  { return s.Empty() }
func (s *fieldState) fingerprint() ([]byte, error) { return s.Fingerprint() }
