// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Feature identifies a layer that a node may run. Except for RosterFeature, it is the name of the layer's process.
type Feature = banyan.Atom

// The features.
const (
	DatabaseFeature Feature = "banyan_db"
	PlaceFeature    Feature = "banyan_place"
	WorkflowFeature Feature = "banyan_workflows"
	RosterFeature   Feature = "banyan_rosters"
)

// NodeFeatures lists the layers of one node.
type NodeFeatures struct {
	Node        banyan.Atom
	Names       []Feature
	Silent      bool // the node did not answer
	Unsupported bool // because it does not know the query
}

// Features returns the layers of each node. It reads no process.
func (v View) Features(ctx context.Context) ([]NodeFeatures, error) {
	all := []Feature{DatabaseFeature, PlaceFeature, WorkflowFeature, RosterFeature}
	return put[[]NodeFeatures](ctx, v, registeredQuery{Names: all})
}

type registeredQuery struct {
	Node  banyan.Atom
	Names []banyan.Atom
}

func (q registeredQuery) whom() banyan.Atom { return q.Node }

func (q registeredQuery) at(node banyan.Atom) registeredQuery { return registeredQuery{node, q.Names} }

// Call implements banyan.Query.
func (q registeredQuery) Call(s *inspector, self *banyan.Self) ([]NodeFeatures, error) {
	return answer(s, self, q, func(parts []part[[]NodeFeatures]) (all []NodeFeatures) {
		for _, p := range parts {
			if p.err != nil {
				p.value = []NodeFeatures{{Node: p.node, Silent: true, Unsupported: errors.Is(p.err, ErrCannotTell)}}
			}
			all = append(all, p.value...)
		}
		return all
	})
}

func (q registeredQuery) here(_ context.Context, s *inspector) ([]NodeFeatures, error) {
	own := NodeFeatures{Node: s.node.Name()}
	for _, name := range q.Names {
		_, registered := s.node.Whereis(name)
		if registered || name == RosterFeature && nodelocal.Get[RosterBackend](s.node) != nil {
			own.Names = append(own.Names, name)
		}
	}
	return []NodeFeatures{own}, nil
}
