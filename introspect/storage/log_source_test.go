// SPDX-License-Identifier: Apache-2.0

package storage

import (
	"slices"
	"testing"

	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/place"
)

func TestMergeConsumers(t *testing.T) {
	got := mergeConsumers([]string{"a", "b", "c"}, [][]place.ConsumerStats{
		{{Name: "mail", Lag: 1, Error: "refused"}, {Name: "search"}},
		nil,
		{{Name: "audit", Lag: 2}, {Name: "mail", Lag: 9}, {Name: "search"}},
	})
	want := []entityview.Consumer{{Name: "audit", Lag: 2, Node: "c"}, {Name: "mail", Lag: 9, Node: "c", Error: "refused"}, {Name: "search"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
