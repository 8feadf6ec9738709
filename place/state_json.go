// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
)

// snapshotForm is the JSON of a state with a Snapshot method. It has the bytes as JSON if that keeps them exactly.
type snapshotForm struct {
	Version int             `json:"version"`
	JSON    json.RawMessage `json:"json,omitempty"`
	Base64  []byte          `json:"base64,omitempty"`
}

func snapshotJSON(version int, data []byte) []byte {
	form := snapshotForm{Version: version, Base64: data}
	if exact, err := json.Marshal(json.RawMessage(data)); err == nil && bytes.Equal(exact, data) {
		form.JSON, form.Base64 = data, nil
	}
	text, _ := json.Marshal(form) // checked above
	return text
}

// toJSON renders the state, which was decoded from stored.
func (s decodedState) toJSON(stored storedState) ([]byte, error) {
	if _, own := s.saved.(*snapshotState); own {
		return snapshotJSON(stored.Version, stored.Data), nil
	}
	v := reflect.ValueOf(s.value)
	t, err := codec.StateType(v.Type())
	if err != nil {
		return nil, err
	}
	return t.ToJSON(v)
}

// inexact returns why toJSON does not show exactly the stored state, or "". lacking is the result of lacksDefaults.
func (s decodedState) inexact(lacking bool) string {
	switch fields, ok := s.saved.(*fieldState); {
	case ok && fields.HasUnknown():
		return "it has fields that this build does not know; they are not shown, and setting the state keeps them"
	case lacking:
		return "an earlier build stored it; fields that it lacks are shown as zero, and not with the constructor's values"
	}
	return ""
}

// fromJSON sets a zero state. For one with a Snapshot method it returns what that stores.
func (s decodedState) fromJSON(text []byte) (storedState, error) {
	own, ok := s.saved.(*snapshotState)
	if !ok {
		v := reflect.ValueOf(s.value)
		t, err := codec.StateType(v.Type())
		if err != nil {
			return storedState{}, err
		}
		return storedState{}, t.FromJSON(text, v)
	}
	var form snapshotForm
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	err := in.Decode(&form)
	if err == nil && (!json.Valid(text) || form.JSON != nil && form.Base64 != nil) {
		err = errors.New("it has more than that")
	}
	if err != nil {
		return storedState{}, fmt.Errorf(`the state has a Snapshot method: want {"version": N} with "json" or "base64": %w`, err)
	}
	if err := restore(own.state, form.Version, append(form.Base64, form.JSON...)); err != nil {
		return storedState{}, err
	}
	now, err := own.snapshot()
	return storedState{true, now.version, now.data}, err
}
