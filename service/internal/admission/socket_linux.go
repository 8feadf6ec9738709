// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"net"
	"syscall"
)

// tcpEstablished is TCP_ESTABLISHED of Linux.
const tcpEstablished = 1

// HungUp reports whether the client has closed a connection. net/http notices that only after the body has been read.
func HungUp(conn net.Conn) (closed bool) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		info, err := syscall.GetsockoptInet4Addr(int(fd), syscall.IPPROTO_TCP, syscall.TCP_INFO) // its first four bytes
		closed = err == nil && info[0] != tcpEstablished
	})
	return closed || err != nil
}
