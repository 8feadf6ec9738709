// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestColumnsIgnoreProtobufTimes(t *testing.T) {
	type message struct {
		Cents int
		At    *timestamppb.Timestamp
		Tries []*timestamppb.Timestamp
		ByKey map[string]*timestamppb.Timestamp
	}
	columns := func(cents int, at time.Time, times bool) []Column {
		stamp := timestamppb.New(at)
		m := message{cents, stamp, []*timestamppb.Timestamp{stamp}, map[string]*timestamppb.Timestamp{"k": stamp}}
		return Columns(reflect.ValueOf(m), times, 100)
	}
	early, late := time.Unix(1, 2), time.Unix(3, 4)
	first := columns(1, early, false)
	if !reflect.DeepEqual(first, columns(1, late, false)) || reflect.DeepEqual(first, columns(2, early, false)) {
		t.Errorf("without times, the columns %v depend on a time, or not on another field", first)
	}
	withTimes := columns(1, early, true)
	if reflect.DeepEqual(withTimes, columns(1, late, true)) {
		t.Error("with times, the columns do not depend on them")
	}
	// A stored receipt may have the columns of the timestamps' fields. Those that both have must be equal.
	for _, c := range first {
		if !slices.ContainsFunc(withTimes, func(stored Column) bool { return reflect.DeepEqual(stored, c) }) {
			t.Errorf("column %q differs from the one with times", c.Path)
		}
	}
}

// Protobuf adds a space after each comma in about half of all executables.
func TestColumnsHaveCompactProtobufJSON(t *testing.T) {
	value, err := structpb.NewValue([]any{"a, b", "c"})
	if err != nil {
		t.Fatal(err)
	}
	columns := Columns(reflect.ValueOf(value), true, 100)
	if len(columns) != 1 || !bytes.HasSuffix(columns[0].Values, []byte(`["a, b","c"]`)) {
		t.Errorf("got %q", columns)
	}
}
