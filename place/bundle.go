// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/supervisor"
)

// Bundle combines several declarations into one, so that a package can export a single value for [Start] or
// service.Main. A declaration may appear in more than one bundle; it is started only once. The result can be
// embedded in a struct, which can then be passed as a declaration itself.
func Bundle(parts ...Placed) Placed {
	return bundled{&declaration{parts: append([]Placed{}, parts...)}}
}

type bundled struct{ d *declaration }

func (b bundled) placed() *declaration { return b.d }

// unbundled replaces bundles by their parts.
func unbundled(placed []Placed) (list []Placed) {
	var parts []Placed
	for _, x := range placed {
		if d := x.placed(); d != nil && d.parts != nil {
			parts = append(parts, unbundled(d.parts)...)
		} else {
			list = append(list, x)
		}
	}
	for _, x := range parts {
		if !slices.Contains(list, x) {
			list = append(list, x)
		}
	}
	return list
}

// Declared reports whether the node of ctx was started with a kind, singleton, tree or job type of the given name.
func (internals) Declared(ctx context.Context, name string) bool {
	p, ok := placers.Load(banyan.NodeOf(ctx))
	return ok && (p.(*Placer).office.jobs[name] != nil || p.(*Placer).office.receivers[name] != nil)
}

// Companion returns an option for a kind. Each node that declares the kind runs child, as long as its Placer.
func (internals) Companion(child supervisor.Spec) Option {
	return option{set: func(d *declaration) { d.companions = append(d.companions, child) }}
}

// Default returns an option with the settings of o, which later options can override without a conflict. o must be the
// result of a function of this package.
func (internals) Default(o JobOption) JobOption { return option{set: o.(option).set} }

// DefaultShards is Shards, which a later Shards can override without a conflict.
func (internals) DefaultShards(n int) Option {
	return option{set: func(d *declaration) { d.shards = n }}
}
