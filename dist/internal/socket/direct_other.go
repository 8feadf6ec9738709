// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package socket

import "net"

type Direct struct{}

// NewDirect has no means here; the writer writes everything.
func NewDirect(net.Conn) *Direct { return nil }

func (*Direct) Write([]byte) (int, error) { return 0, net.ErrClosed }
