// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package service

import "net"

// hungUp leaves it to net/http to notice that a client has gone.
func hungUp(net.Conn) bool { return false }
