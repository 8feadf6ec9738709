// SPDX-License-Identifier: Apache-2.0

package place

import (
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/route"
)

// Count applies to [Child]. It runs n copies of the child, which are numbered from 0. The default is one.
func Count(n int) Option {
	return option{"Count", func(d *declaration) {
		d.copies = n
		if n == 0 {
			d.copies = -1 // Tree says that it is wrong
		}
	}}
}

// Spread applies to a [Child] with a [Count], and to the shards of [Entities]. It places each copy on the node
// that has the fewest copies. With [route.Zone], it first chooses the zone that has the fewest. Shards are spread
// over nodes by default.
func Spread(over route.Domain) Option {
	return option{"Spread", func(d *declaration) { d.want.Spread = domain(over) }}
}

// Apart applies to a [Child] with a [Count], and to the shards of [Entities]. It never places two copies on the
// same node or, with [route.Zone], in the same zone. If there are more copies than nodes or zones, the extra
// copies do not run, so use [Spread] for shards. On a kind, Apart needs [Shards].
func Apart(in route.Domain) Option {
	return option{"Apart", func(d *declaration) { d.want.Apart = domain(in) }}
}

func domain(d route.Domain) planner.Domain {
	if d == route.Zone {
		return planner.Zone
	}
	return planner.Node
}

// Near applies to [Child]. It prefers a node that runs one of the named children of the same tree, and then a node in
// the same zone as one of them.
func Near(children ...string) Option {
	return option{"Near", func(d *declaration) { d.want.Near = children }}
}

// Role applies to all processes and job types. It restricts them to nodes that have all of the given roles. A
// node's roles are set in cluster.Config.
func Role(roles ...string) CommonOption {
	return option{"Role", func(d *declaration) { d.want.Roles = roles }}
}

// Zone applies to all processes and job types. It restricts them to nodes in one of the given zones. A node's zone
// is set in cluster.Config.
func Zone(zones ...string) CommonOption {
	return option{"Zone", func(d *declaration) { d.want.Zones = zones }}
}

// Capacity applies to [Child] and [Entities]. It sets how much of a node's cluster.Config.Capacity each copy or shard
// uses. The default is 1.
func Capacity(n int) Option {
	return option{"Capacity", func(d *declaration) { d.want.Size = n }}
}

// Priority applies to [Child]. When several children of a tree need a node, as after a node failure, those with a
// higher priority are placed and started first. The default is 0.
func Priority(n int) Option {
	return option{"Priority", func(d *declaration) { d.want.First = n }}
}
