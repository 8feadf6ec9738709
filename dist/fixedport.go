// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"net"
	"strconv"
)

// FixedPort is a [Names] for clusters without a port mapper: every node listens on this port of its own host. Set
// Config.Listen to the same port. Erlang nodes do the same with "-start_epmd false -erl_epmd_port PORT".
type FixedPort uint16

// Register does nothing.
func (FixedPort) Register(context.Context, string, uint16, bool) (uint32, func(), error) {
	return 0, func() {}, nil
}

// Lookup returns the host with the port.
func (p FixedPort) Lookup(_ context.Context, host, _ string) (string, error) {
	return net.JoinHostPort(host, strconv.Itoa(int(p))), nil
}
