// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/clone"
	"github.com/banyan-go/banyan/internal/guard"
)

// savedState encodes, restores and rolls back the state that a constructor returned.
type savedState struct {
	value any //lint:any of the user's type
}

type snapshot struct {
	version int
	data    []byte
}

func (s savedState) check() error {
	_, writes := s.value.(Snapshotter)
	if _, reads := s.value.(Restorer); writes != reads {
		return fmt.Errorf("%T must have both Snapshot and Restore, or neither", s.value)
	}
	return nil
}

func (s savedState) snapshot() (now snapshot, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("its state cannot be saved: %w", err)
		}
	}()
	defer guard.Catch(&err, "Snapshot")
	own, ok := s.value.(Snapshotter)
	if !ok {
		now.data, err = fields(s.value)
		return now, err
	}
	now.version, now.data, err = own.Snapshot()
	now.data = bytes.Clone(now.data) // the state may reuse its buffer
	return now, err
}

func (s savedState) restore(from snapshot) (err error) {
	defer guard.Catch(&err, "Restore")
	if own, ok := s.value.(Restorer); ok {
		return own.Restore(from.version, bytes.Clone(from.data))
	}
	return setFields(s.value, from.data)
}

// same reports whether now, a snapshot of the current state, stands for the same state as old.
func (s savedState) same(now, old snapshot) bool {
	switch {
	case now.version != old.version || len(now.data) != len(old.data):
		return false
	case bytes.Equal(now.data, old.data):
		return true
	}
	return !writtenAlike(reflect.TypeOf(s.value)) && sameFields(s.value, now.data, old.data) // maps are encoded in any order
}

// matches reports whether the current state is that of a snapshot.
func (s savedState) matches(old snapshot) (bool, error) {
	now, err := s.snapshot()
	return err == nil && s.same(now, old), err
}

// empty reports whether the state, of which now is a snapshot, has nothing in it.
func (s savedState) empty(now snapshot) bool {
	v := reflect.Indirect(reflect.ValueOf(s.value))
	if _, own := s.value.(Snapshotter); own {
		return now.version == 0 && len(now.data) == 0 || v.IsValid() && isEmpty(v)
	}
	for _, f := range exported(v) {
		if !isEmpty(f) {
			return false
		}
	}
	return true
}

// isEmpty is IsZero, but counts a map or slice without elements as zero.
func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Map, reflect.Slice:
		return v.Len() == 0
	case reflect.Struct:
		for i := range v.NumField() {
			if !isEmpty(v.Field(i)) {
				return false
			}
		}
		return true
	}
	return v.IsZero()
}

// undo is a deep copy of the saved fields. It is exact where decoding is not: an empty map stays empty, and not nil.
type undo struct{ fields []reflect.Value } // nil fields: roll back by decoding

func (s savedState) prepareUndo() *undo {
	u := &undo{}
	if _, own := s.value.(Snapshotter); own {
		return u
	}
	for _, f := range exported(reflect.ValueOf(s.value).Elem()) {
		copied := reflect.New(f.Type()).Elem()
		v, err := clone.Any(f.Interface())
		if err != nil {
			return &undo{}
		}
		if v != nil {
			copied.Set(reflect.ValueOf(v))
		}
		u.fields = append(u.fields, copied)
	}
	return u
}

// rollBack sets the state back to what it was when u was prepared and last was its snapshot. It leaves unchanged
// fields alone. It reports false if that failed, as with a Restore that adds to the state instead of replacing it.
func (s savedState) rollBack(u *undo, last snapshot) bool {
	if u != nil && u.fields != nil {
		i := 0
		for _, f := range exported(reflect.ValueOf(s.value).Elem()) {
			if !reflect.DeepEqual(f.Interface(), u.fields[i].Interface()) {
				f.Set(u.fields[i])
			}
			i++
		}
		return true
	}
	if same, _ := s.matches(last); same {
		return true
	}
	if s.restore(last) != nil {
		return false
	}
	same, _ := s.matches(last)
	return same
}
