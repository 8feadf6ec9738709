// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
)

// largePlace has a million running entities, and an index that is being built. It panics if keys are listed.
type largePlace struct{ opsfake.Place }

func (*largePlace) Indexes(*banyan.Self, string) ([]ops.IndexStatus, error) {
	return []ops.IndexStatus{{Name: "total", Missing: 192, Shards: 256}}, nil
}

func (*largePlace) DeadLetters(_ *banyan.Self, after string) (list []ops.DeadLetter, _ error) {
	for i := range 1000 {
		list = append(list, ops.DeadLetter{ID: fmt.Sprint(after, i%10)})
	}
	return list, nil
}

// observeLargePlace reports the kind on the local node, and on the others.
func observeLargePlace(t *testing.T, stats ops.OutboxStats, role Role, others ...banyan.Atom) *Observer {
	n := banyantest.Node(t)
	p := &largePlace{opsfake.Place{Stats: stats}}
	for _, node := range append([]banyan.Atom{n.Name()}, others...) {
		hot := []ops.HotEntity{{Key: "bestseller", Rate: 9}}
		p.Kinds = append(p.Kinds, ops.EntityFigures{Kind: "cart", Node: node, Shards: 256, Awake: 1_000_000, Hot: hot})
	}
	opsfake.Serve(t, n, ops.PlaceFeature, p)
	return New(n, Options{Local: role})
}

func TestEntitiesOfALargeCluster(t *testing.T) {
	h := observeLargePlace(t, ops.OutboxStats{DeadLetters: maxDeadCount}, Inspector, "a@host")
	says(t, h, "/entities", 200, "64 of 256 shards")
	says(t, h, "/entities", 200, "1,000 or more")
	says(t, h, "/entities", 200, "Measure once")
	says(t, h, "/entities", 200, "a@host did not report the lag")
	says(t, h, "/entities?hot=1", 200, "bestseller")
	says(t, h, "/dead-letters", 200, "100 of ")
	if strings.Contains(request(h, "GET", "/entities?hot=1", withLink, nil).Body.String(), "data-live") {
		t.Error("the page repeats the measurement")
	}
}

func TestEntitiesSayWhyDeadLettersAreNotCounted(t *testing.T) {
	h := observeLargePlace(t, ops.OutboxStats{}, Viewer, "a@host")
	says(t, h, "/entities", 200, "could not be counted.")
	says(t, h, "/entities", 200, "64 of 256 shards")
	says(t, observeLargePlace(t, ops.OutboxStats{Uncounted: true}, Viewer), "/entities", 200, "not known yet")
	says(t, observeLargePlace(t, ops.OutboxStats{}, Viewer), "/entities", 200, "There are no dead letters.")
}
