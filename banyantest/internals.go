// SPDX-License-Identifier: Apache-2.0

package banyantest

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

// internals is what the other packages of this module may use: see package friend. Sim grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// SetNodeOptions applies to the later starts of one node.
func (internals) SetNodeOptions(s *Sim, name string, opts []banyan.Option) {
	s.options.Store(name, opts)
}

// Names returns the nodes in the order of their first start, including the killed ones.
func (internals) Names(s *Sim) []string { return s.all() }

// Network returns the network of a node's current incarnation.
func (internals) Network(s *Sim, name string) *incarnation { return s.member(name).network }

func (s *Sim) optionsOf(name string) []banyan.Option {
	if opts, ok := s.options.Load(name); ok {
		return opts.([]banyan.Option)
	}
	return s.cfg.opts
}
