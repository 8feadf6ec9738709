// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
)

// ReadFields decodes stored fields into old, which must be a pointer to a struct. data is what a Restore method
// receives with version 0. Fields are matched by name, and those that are not stored are left unchanged. If
// ReadFields returns an error, old is unchanged.
//
// Use it in a Restore method to migrate fields that the state no longer has:
//
//	func (s *Shelf) Restore(_ int, data []byte) error {
//		var old struct{ Euros *int } // declared with place.Drop("Euros")
//		err := place.ReadFields(data, &old)
//		if old.Euros != nil {
//			s.Cents = int64(*old.Euros) * 100
//		}
//		return err
//	}
//
// To migrate a field in the elements of a [Map], read the old form into a second Map, and Set each element.
func ReadFields(data []byte, old any) error {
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
	drops    bool     // the loaded data has a field that the next write discards
	// judge decides about stored data that may have a field under another name. It is nil from begin on.
	judge func(gaps []codec.Gap) error
}

func (s *fieldState) load(version int, data []byte) (differs bool, err error) {
	var convert func([]byte) error
	switch {
	case version != 0 && s.restorer == nil:
		return false, fmt.Errorf("a Snapshot method wrote it, with version %d: give the state a Restore method that reads that", version)
	case s.restorer != nil && (version != 0 || !codec.HasFields(data)):
		return true, restore(s.restorer, version, data)
	case s.restorer != nil:
		convert = func(data []byte) error { return restore(s.restorer, 0, data) }
	}
	loaded, err := s.Load(data, convert)
	if err == nil && len(loaded.Gaps) > 0 {
		err = s.judge(loaded.Gaps)
	}
	s.drops = loaded.Drops
	return loaded.Differs, err
}

func (s *fieldState) capture(to codec.Target, force bool) (captured, bool, error) {
	c, changed, err := s.Capture(to, force)
	return captured{Capture: c}, changed, err
}

func (s *fieldState) begin() error {
	s.judge = nil // it would keep what the start has needed
	return s.Begin()
}

func (s *fieldState) rollBack() bool               { return s.RollBack() == nil }
func (s *fieldState) changed() bool                { return s.Changed() }
func (s *fieldState) empty() bool                  { return s.Empty() }
func (s *fieldState) fingerprint() ([]byte, error) { return s.Fingerprint() }
