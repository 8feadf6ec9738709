// SPDX-License-Identifier: Apache-2.0

package servicehook

import "context"

// Machines is a part for servicetest.RunService with which the simulator describes the machines of the nodes, which
// are numbered from 0. N is *banyan.Node, O is db.Options and D is *db.DB.
type Machines[N, O, D any] struct {
	// StartDB starts the database of a node on the machine's disk.
	StartDB func(ctx context.Context, number int, node N, options O) (D, error)
	// Placement returns the roles and the zone of a node.
	Placement func(number int) (roles []string, zone string)
	// Stalls reports whether a handler on a node is ignoring its context on purpose. The node then stops without it.
	Stalls func(number int) bool
}
