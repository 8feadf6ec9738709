// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// opsBackend implements ops.ClusterBackend. It goes through the node's server, which bounds the wait for a busy
// cluster.
type opsBackend struct{ c *Cluster }

func (b opsBackend) server() ops.Cluster[Member] { return ops.ClusterAt[Member](b.c.node.Name()) }

func (b opsBackend) Drain(ctx context.Context) error   { return b.server().Quiesce(ctx) }
func (b opsBackend) Undrain(ctx context.Context) error { return b.server().Undrain(ctx) }

func (b opsBackend) Remembered() []banyan.Atom { return b.c.unmet.names() }
func (b opsBackend) ConnectsAll() bool         { return !b.c.cfg.NoLinks }

func (b opsBackend) OwnState(ctx context.Context) (string, error) {
	switch i, err := b.server().Info(ctx); {
	case errors.Is(err, ErrNoCluster):
		return "", nil
	case err != nil:
		return "", err
	default:
		return i.Member.State.String(), nil
	}
}

func (b opsBackend) Members(ctx context.Context) (list []ops.Node, _ error) {
	members, err := b.server().Members(ctx)
	for _, m := range members {
		n := ops.UnknownNode(m.Name)
		n.State, n.Reach, n.LastSeen = m.State.String(), m.Reach.String(), m.Load.At
		n.Zone, n.Version = m.Zone, m.Version
		if isHeard := m.Reach == Reachable || m.Reach == Indirect; isHeard && !m.State.Over() && !m.Load.At.IsZero() {
			n.Processors, n.Runnable, n.Memory = m.Load.Processors, m.Load.Runnable, int64(m.Load.Memory)
			n.Processes, n.QueueBytes, n.Turns = m.Load.Processes, m.Load.Queued, m.Load.Turns
		}
		list = append(list, n)
	}
	return list, err
}
