// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/guard"
)

// savedState encodes, restores and rolls back the state that a constructor returned: a fieldState or a snapshotState.
type savedState interface {
	// load applies what is stored. differs says that saving the result would store more than that.
	load(version int, data []byte) (differs bool, err error)
	// begin takes the current state as the one that changes are compared with, until the next capture.
	begin() error
	// capture encodes the state if it has changed, or if force is set.
	capture(to codec.Target, force bool) (c captured, changed bool, err error)
	// rollBack returns to the last capture. It reports false if that failed.
	rollBack() bool

	changed() bool
	empty() bool
	// fingerprint returns bytes that are equal only for equal states.
	fingerprint() ([]byte, error)
}

type captured struct {
	codec.Capture
	version int
}

// snapshotState is a state that encodes itself. Neither side keeps bytes that the other may write to.
type snapshotState struct {
	state snapshotter
	last  snapshot
}

type snapshotter interface {
	Snapshotter
	Restorer
}

type snapshot struct {
	version int
	data    []byte
}

func (s snapshot) equal(o snapshot) bool {
	return s.version == o.version && bytes.Equal(s.data, o.data)
}

// borrow returns a snapshot whose data the state may reuse.
func (s *snapshotState) borrow() (now snapshot, err error) {
	defer guard.Catch(&err, "Snapshot")
	now.version, now.data, err = s.state.Snapshot()
	return now, err
}

func (s *snapshotState) snapshot() (snapshot, error) {
	now, err := s.borrow()
	now.data = bytes.Clone(now.data)
	return now, err
}

func restore(state Restorer, version int, data []byte) (err error) {
	defer guard.Catch(&err, "Restore")
	return state.Restore(version, bytes.Clone(data))
}

func (s *snapshotState) load(version int, data []byte) (differs bool, err error) {
	if err := restore(s.state, version, data); err != nil {
		return false, err
	}
	now, err := s.snapshot()
	return err == nil && !now.equal(snapshot{version, data}), nil // begin reports the error
}

func (s *snapshotState) begin() (err error) {
	s.last, err = s.snapshot()
	return err
}

func (s *snapshotState) capture(to codec.Target, _ bool) (c captured, changed bool, err error) {
	now, err := s.borrow()
	if err != nil {
		return c, false, err
	}
	changed = !now.equal(s.last)
	if changed && len(now.data) > to.Limit {
		return c, false, fmt.Errorf("%w: Snapshot returned %d bytes, and the limit is %d: save its fields instead, "+
			"and keep the largest collection in a place.Map", ErrStateTooLarge, len(now.data), to.Limit)
	}
	if changed {
		s.last = snapshot{now.version, bytes.Clone(now.data)}
	}
	return captured{codec.Capture{Data: s.last.data}, s.last.version}, changed, nil
}

// rollBack fails with a Restore that adds to the state instead of replacing it.
func (s *snapshotState) rollBack() bool {
	return !s.changed() || restore(s.state, s.last.version, s.last.data) == nil && !s.changed()
}

func (s *snapshotState) changed() bool {
	now, err := s.borrow()
	return err != nil || !now.equal(s.last)
}

func (s *snapshotState) empty() bool {
	v := reflect.Indirect(reflect.ValueOf(s.state))
	return s.last.equal(snapshot{}) || v.IsValid() && isEmpty(v)
}

func (s *snapshotState) fingerprint() ([]byte, error) {
	now, err := s.snapshot()
	return binary.AppendVarint(now.data, int64(now.version)), err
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
