// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"slices"

	"github.com/banyan-go/banyan/place"
)

// fewShards declares nothing, so it is harmless among the arguments of service.Main.
var fewShards = place.Bundle()

// FewShards makes a cluster start with about half the CPU time, by running each kind of entities with about eight
// shards. That includes workflows and registries. Pass it with the declarations, but not inside a place.Bundle:
//
//	servicetest.Run(t, 3, test, carts, servicetest.FewShards())
//
// It works with [RunService], [EveryCrash], either build of [EveryDeploy], and [Rehearse]. It lasts as long as the
// cluster, through restarts, updates and added nodes. Passing it to [Cluster.Update] or service.Main has no effect.
//
// A kind gets the smallest divisor of its declared number of shards that is at least 8, and keeps a smaller number. A
// build that changes place.Shards is still refused. A kind that is restored from a production backup keeps the shards
// of that backup. A backup that is taken with FewShards has the reduced numbers, so Rehearse rejects it.
//
// Omit FewShards if the test depends on the number of shards, as one that calls Kind.ShardOf may, or has more than
// eight nodes.
func FewShards() place.Placed { return fewShards }

// cutFewShards returns placed without FewShards, and reports whether it was there.
func cutFewShards(placed []place.Placed) (rest []place.Placed, found bool) {
	rest = slices.DeleteFunc(slices.Clone(placed), func(p place.Placed) bool { return p == fewShards })
	return rest, len(rest) < len(placed)
}
