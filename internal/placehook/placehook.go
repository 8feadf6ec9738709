// SPDX-License-Identifier: Apache-2.0

package placehook

import (
	"context"

	"github.com/banyan-go/banyan"
)

// Dial makes a node a client of the cluster of the given members, until the node stops. It returns when one of them has
// answered. Dial is set when package place is initialized.
var Dial func(ctx context.Context, node *banyan.Node, members []banyan.Atom) error
