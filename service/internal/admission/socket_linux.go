// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// tcpEstablished is TCP_ESTABLISHED of Linux.
const tcpEstablished = 1

func stateOf(conn net.Conn) (s socketState) {
	err := control(conn, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			s.hungUp = info.State != tcpEstablished
			s.idle = time.Duration(info.Last_data_sent) * time.Millisecond
			s.silent = time.Duration(info.Last_data_recv) * time.Millisecond
		}
	})
	s.hungUp = s.hungUp || err != nil
	return s
}

// respond answers without blocking. It discards the request first, because a close with unread data resets the
// connection, and the client may then lose the response.
func respond(conn net.Conn, response []byte) {
	_ = control(conn, func(fd int) { // the client may have gone
		var request [16 << 10]byte
		for range 8 {
			if n, _ := unix.Read(fd, request[:]); n < len(request) {
				break
			}
		}
		_, _ = unix.SendmsgN(fd, response, nil, nil, unix.MSG_NOSIGNAL)
	})
}

// control calls f with the socket of a TCP connection. It fails if that is closed.
func control(conn net.Conn, f func(fd int)) error {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) { f(int(fd)) })
}
