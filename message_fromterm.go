// SPDX-License-Identifier: Apache-2.0

package banyan

import "github.com/banyan-go/banyan/internal/transport"

// FromTerm stores a plain value that came from another node, a term, in what into points to: as if the term had been a
// typed message, by the same rules and with the same errors. It needs a transport, which brings the rules; without one it
// is ErrNotUnderstood.
func (n *Node) FromTerm(t, into any) error { //lint:any terms, and pointers of any type
	c, ok := n.cfg.transport.(transport.TermConverter)
	if !ok {
		return &OpError{Op: "convert", What: typeString(t), Err: ErrNotUnderstood}
	}
	return c.FromTerm(t, into, n)
}
