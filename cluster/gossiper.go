// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"

	"github.com/banyan-go/banyan/cluster/internal/gossip"
)

// gossiper is a *gossip.Gossip. The interface keeps the generic types of memberlist out of the packages that import
// this one (ADR 066).
type gossiper interface {
	Addr() string
	Join(ctx context.Context, addr string) error
	AwaitJoins(ctx context.Context)
	Who(ctx context.Context, addr string) (gossip.ID, error)
	Probe(ctx context.Context, id gossip.ID, addr string) bool
	Alert()
	Tell(ctx context.Context, meta []byte) error
	Report(b []byte)
	LastReport(b []byte)
	SendDirect(to gossip.ID, b []byte)
	Leave(ctx context.Context) error
	Stop()
}
