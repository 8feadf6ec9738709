// SPDX-License-Identifier: Apache-2.0

package errno

import (
	"net"
	"os"
	"syscall"
	"testing"
)

func TestWindowsCodes(t *testing.T) {
	for _, c := range []struct {
		goos         string
		code, target syscall.Errno
		want         bool
	}{
		{"windows", 10061, syscall.ECONNREFUSED, true},
		{"windows", 10048, syscall.EADDRINUSE, true},
		{"windows", 10054, syscall.ECONNRESET, true},
		{"windows", 64, syscall.ECONNRESET, true},
		{"windows", 10048, syscall.ECONNREFUSED, false},
		{"windows", syscall.ECONNREFUSED, syscall.ECONNREFUSED, true}, // from the simulated network
		{"linux", syscall.ECONNREFUSED, syscall.ECONNREFUSED, true},
		{"linux", 64, syscall.ECONNRESET, false}, // ENONET
	} {
		err := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", c.code)}
		if got := is(c.goos, err, []syscall.Errno{syscall.EPIPE, c.target}); got != c.want {
			t.Errorf("%s: code %d matches %q: got %v, want %v", c.goos, c.code, c.target, got, c.want)
		}
	}
}

func TestRealSockets(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := net.Listen("tcp", l.Addr().String()); !Is(err, syscall.EADDRINUSE) {
		t.Errorf("second listener: got %v, want EADDRINUSE", err)
	}

	// Nothing listens on the client's port, and the connection keeps it reserved.
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := net.Dial("tcp", client.LocalAddr().String()); !Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial without a listener: got %v, want ECONNREFUSED", err)
	}

	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.(*net.TCPConn).SetLinger(0); err != nil {
		t.Error(err)
	}
	server.Close()
	if _, err := client.Read(make([]byte, 1)); !Is(err, syscall.ECONNRESET) {
		t.Errorf("read after a reset: got %v, want ECONNRESET", err)
	}
}
