// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
)

// limitsOf returns the limits that a test has lowered on the node of ctx.
func limitsOf(ctx context.Context) placehook.Limits {
	node := banyan.NodeOf(ctx)
	if node == nil {
		return placehook.Limits{}
	}
	return nodelocal.Get[placehook.Limits](node)
}
