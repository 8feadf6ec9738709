// SPDX-License-Identifier: Apache-2.0

package place

import (
	"testing"
	"time"
)

func TestRetriesSlowDownInCrowd(t *testing.T) {
	for _, test := range []struct {
		others, tries int
		want          time.Duration
	}{
		{others: 5000, tries: 1, want: time.Millisecond},
		{others: 5000, tries: 100, want: time.Second},
		{others: 199, tries: 100, want: 200 * time.Millisecond},
		{others: 0, tries: 100, want: 16 * time.Millisecond},
	} {
		var r retryPace
		for range test.others {
			r.begin(1)
		}
		if got := r.begin(test.tries); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
		for range test.others {
			r.end()
		}
		if got := r.begin(test.tries); got != pause(test.tries) {
			t.Errorf("%+v: got %v after the others have left", test, got)
		}
	}
}
