// SPDX-License-Identifier: Apache-2.0

package lifecycle

import (
	"net"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Listener is a node-local value that replaces TCP on a simulated node.
type Listener func(address string) (net.Listener, error)

// Listen listens on the network of a node.
func Listen(node *banyan.Node, address string) (net.Listener, error) {
	if listen := nodelocal.Get[Listener](node); listen != nil {
		return listen(address)
	}
	return net.Listen("tcp", address)
}
