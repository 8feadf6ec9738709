// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package socket

import (
	"net"
	"time"
)

type Poller struct{}

// NewPoller has no means here; the reader goes to sleep at once.
func NewPoller(*net.TCPConn, time.Duration, *Spinner) *Poller { return nil }

func (*Poller) Read([]byte) (int, error) { return 0, net.ErrClosed }
