// SPDX-License-Identifier: Apache-2.0

package banyantest

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/simnet"
)

var errKilled = errors.New("banyantest: the node has been killed")

// incarnation is the network of one start of a node. A killed node takes some virtual time to stop, and must not make
// connections from its host once Restart has revived that.
type incarnation struct {
	*simnet.Host
	killed atomic.Bool
}

// Dial fails after a kill, also one that happens while it waits.
func (i *incarnation) Dial(ctx context.Context, address string) (net.Conn, error) {
	if i.killed.Load() {
		return nil, errKilled
	}
	conn, err := i.Host.Dial(ctx, address)
	if err == nil && i.killed.Load() {
		return nil, errors.Join(errKilled, conn.Close())
	}
	return conn, err
}
