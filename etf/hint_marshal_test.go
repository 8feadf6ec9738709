// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"bytes"
	"math"
	"reflect"
	"testing"
)

func TestExactFormAccompaniesTheReleasedTerm(t *testing.T) {
	for _, m := range append([]hintedMessage{{}, {Float: math.Inf(1)}}, hintedMessages...) {
		released, releasedErr := Marshal(m)
		data, exact, err := internals{}.MarshalExact(&m)
		if !bytes.Equal(data, released) || (err == nil) != (releasedErr == nil) {
			t.Errorf("%+v: got %v, %v; want %v, %v", m, data, err, released, releasedErr)
		}
		var got hintedMessage
		if err := (internals{}).UnmarshalExact(data, exact, &got, nil); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("got %+v, %v; want %+v", got, err, m)
		}
		for i := range exact {
			_ = internals{}.UnmarshalExact(data, exact[:i], new(hintedMessage), nil) // must not panic
		}
	}
}
