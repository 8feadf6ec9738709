// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"slices"
	"testing"

	"github.com/banyan-go/banyan"
)

func TestMergeConsumers(t *testing.T) {
	got := mergeConsumers([]banyan.Atom{"a", "b", "c"}, [][]ConsumerStats{
		{{Name: "mail", Lag: 1, Error: "refused"}, {Name: "search"}},
		nil,
		{{Name: "audit", Lag: 2}, {Name: "mail", Lag: 9}, {Name: "search"}},
	})
	want := []Consumer{
		{ConsumerStats{Name: "audit", Lag: 2}, "c"},
		{ConsumerStats{Name: "mail", Lag: 9, Error: "refused"}, "c"},
		{ConsumerStats{Name: "search"}, ""},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
