// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
)

// Registered reports for each node which of the names are registered on it. Unlike a search, it reads no process.
func (internals) Registered(ctx context.Context, v View, names ...banyan.Atom) ([]registeredNames, error) {
	return put[[]registeredNames](ctx, v, registeredQuery{Names: names})
}

type registeredNames struct {
	Node        banyan.Atom
	Names       []banyan.Atom
	Silent      bool // the node did not answer
	Unsupported bool // because it does not know the query
}

type registeredQuery struct {
	Node  banyan.Atom
	Names []banyan.Atom
}

func (q registeredQuery) whom() banyan.Atom { return q.Node }

func (q registeredQuery) at(node banyan.Atom) registeredQuery { return registeredQuery{node, q.Names} }

// Call implements banyan.Query.
func (q registeredQuery) Call(s *inspector, self *banyan.Self) ([]registeredNames, error) {
	return answer(s, self, q, func(parts []part[[]registeredNames]) (all []registeredNames) {
		for _, p := range parts {
			if p.err != nil {
				p.value = []registeredNames{{Node: p.node, Silent: true, Unsupported: errors.Is(p.err, ErrCannotTell)}}
			}
			all = append(all, p.value...)
		}
		return all
	})
}

func (q registeredQuery) here(_ context.Context, s *inspector) ([]registeredNames, error) {
	own := registeredNames{Node: s.node.Name()}
	for _, name := range q.Names {
		_, registered := s.node.Whereis(name)
		if registered || name == ops.RosterFeature && nodelocal.Get[ops.RosterBackend](s.node) != nil {
			own.Names = append(own.Names, name)
		}
	}
	return []registeredNames{own}, nil
}
