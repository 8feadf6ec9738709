// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestOversizedItemsAreNotEncoded(t *testing.T) {
	huge := slices.Repeat([]string{strings.Repeat("x", maxItem)}, 100)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := newItem(t.Context(), "the job argument", "mail", reflect.ValueOf(huge))
	outcome := encodeOutcome(&huge, nil)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 10*maxItem {
		t.Errorf("%d bytes allocated", n)
	}
	if !errors.Is(err, ErrStateTooLarge) || !strings.HasPrefix(err.Error(), "the job argument ([]string)") {
		t.Errorf("got %v", err)
	}
	if !bytes.Equal(outcome, unknownOutcome) {
		t.Errorf("the stored reply has %d bytes", len(outcome))
	}
}
