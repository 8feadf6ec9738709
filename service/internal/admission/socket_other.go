// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package admission

import "net"

// HungUp leaves it to net/http to notice that a client has gone.
func HungUp(net.Conn) bool { return false }
