// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"net"
	"strconv"
)

// FixedPort implements [Names] for clusters without a port mapper: every node listens on this port of its own
// host. Set [Config.Listen] to the same port. Erlang nodes do the same with "-start_epmd false -erl_epmd_port
// PORT".
type FixedPort uint16

// Register implements [Names]. It does nothing.
func (FixedPort) Register(context.Context, string, uint16, bool) (uint32, func(), error) {
	return 0, func() {}, nil
}

// Lookup implements [Names]. It returns the address of port p on host, whatever the node's name.
func (p FixedPort) Lookup(_ context.Context, host, _ string) (string, error) {
	return net.JoinHostPort(host, strconv.Itoa(int(p))), nil
}
