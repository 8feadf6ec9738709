// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package socket

import "net"

// LimitUnsent does nothing here.
func LimitUnsent(*net.TCPConn, int) {}
