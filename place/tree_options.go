// SPDX-License-Identifier: Apache-2.0

package place

import (
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/route"
)

// Count has a child of a tree run so many times. The copies are numbered from 0.
func Count(n int) Option {
	return option{"Count", func(d *declaration) {
		d.copies = n
		if n == 0 {
			d.copies = -1 // Tree says that it is wrong
		}
	}}
}

// Spread puts the copies of a child where the fewest of them are: on nodes, or in zones first.
func Spread(over route.Domain) Option {
	return option{"Spread", func(d *declaration) { d.want.Spread = domain(over) }}
}

// Apart lets no node, or no zone, have two copies of a child. Those for which there is none left run nowhere.
func Apart(in route.Domain) Option {
	return option{"Apart", func(d *declaration) { d.want.Apart = domain(in) }}
}

func domain(d route.Domain) planner.Domain {
	if d == route.Zone {
		return planner.Zone
	}
	return planner.Node
}

// Near puts a child on a node that has one of these children of its tree, or into its zone, if that can be.
func Near(children ...string) Option {
	return option{"Near", func(d *declaration) { d.want.Near = children }}
}

// Role puts a process, or runs a job, on nodes that have all of these roles, and on no others: see cluster.Config.
func Role(roles ...string) Option {
	return option{"Role", func(d *declaration) { d.want.Roles = roles }}
}

// Zone puts a process, or runs a job, on nodes of one of these zones, and on no others: see cluster.Config.
func Zone(zones ...string) Option {
	return option{"Zone", func(d *declaration) { d.want.Zones = zones }}
}

// Capacity is how much of a node's capacity each copy takes, 1 if it is not given.
func Capacity(n int) Option {
	return option{"Capacity", func(d *declaration) { d.want.Size = n }}
}

// Priority has the children with the higher ones placed and started first when many are to be.
func Priority(n int) Option {
	return option{"Priority", func(d *declaration) { d.want.First = n }}
}
