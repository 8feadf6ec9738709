// SPDX-License-Identifier: Apache-2.0

package needs

import (
	"net"
	"runtime"
	"testing"
)

// FileModes skips the test on Windows, where files have no permission bits.
func FileModes(t testing.TB) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no permission bits")
	}
}

// Signals skips the test on Windows, where a process can be killed, but not sent SIGTERM or SIGSTOP.
func Signals(t testing.TB) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot send signals to a process")
	}
}

// Loopback skips the test unless it can listen on ip, an address in 127.0.0.0/8. By default macOS has only 127.0.0.1.
func Loopback(t testing.TB, ip string) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		t.Skipf("%s is not an address of this machine: %v", ip, err)
	}
	l.Close()
}
