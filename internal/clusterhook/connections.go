// SPDX-License-Identifier: Apache-2.0

package clusterhook

// Connections describes how a node is connected to its peers.
type Connections struct {
	// Direct has the nodes to which it has a connection of its own that is not silent.
	Direct []string
	// Relayed has the nodes that it reaches only through another, and that other node.
	Relayed map[string]string
	// TLSProblem says why peers would refuse its next connection, now or after a restart. It is empty if they would not.
	TLSProblem string
}

// Reporter is a node-local value that cluster.Start sets.
type Reporter func() Connections

// Report returns false if r is nil, as on a node without a cluster.
func (r Reporter) Report() (Connections, bool) {
	if r == nil {
		return Connections{}, false
	}
	return r(), true
}
