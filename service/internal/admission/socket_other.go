// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package admission

import "net"

// stateOf leaves it to net/http to notice that a client has gone.
func stateOf(net.Conn) socketState { return socketState{} }

// respond is never called, because no connection is known to have waited.
func respond(net.Conn, []byte) {}
