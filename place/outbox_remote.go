// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan"
)

func init() { banyan.RegisterCall[outboxQuery]("") } // it may get fields

// Outbox is [Placer.Outbox] of that node.
func (r Remote) Outbox(ctx context.Context) (OutboxStats, error) {
	stats, err := banyan.Call(ctx, r.at, outboxQuery{})
	return stats, notStarted(err)
}

type outboxQuery struct{}

func (outboxQuery) Call(s *remoteServer, _ *banyan.Self) (OutboxStats, error) {
	return s.p.Outbox(), nil
}
