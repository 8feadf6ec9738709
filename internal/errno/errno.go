// SPDX-License-Identifier: Apache-2.0

package errno

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
)

// windowsCodes lists the codes that Windows returns for each POSIX error. Package syscall names only some of them.
var windowsCodes = map[syscall.Errno][]syscall.Errno{
	syscall.EADDRINUSE:   {10048},           // WSAEADDRINUSE
	syscall.ECONNABORTED: {10053, 1236},     // WSAECONNABORTED, ERROR_CONNECTION_ABORTED
	syscall.ECONNREFUSED: {10061, 1225},     // WSAECONNREFUSED, ERROR_CONNECTION_REFUSED
	syscall.ECONNRESET:   {10054, 64},       // WSAECONNRESET, ERROR_NETNAME_DELETED
	syscall.EINTR:        {10004},           // WSAEINTR
	syscall.EPIPE:        {10058, 109, 232}, // WSAESHUTDOWN, ERROR_BROKEN_PIPE, ERROR_NO_DATA
	syscall.ETIMEDOUT:    {10060},           // WSAETIMEDOUT
}

// Is is like errors.Is for any of the targets. On Windows it also matches their equivalents in windowsCodes.
// It does not match an error of another node, which says nothing about the sockets and files of this one.
func Is(err error, targets ...syscall.Errno) bool { return is(runtime.GOOS, err, targets) }

func is(goos string, err error, targets []syscall.Errno) bool {
	if _, local := errors.AsType[syscall.Errno](err); !local {
		return false
	}
	matches := func(code syscall.Errno) bool { return errors.Is(err, code) }
	for _, target := range targets {
		if matches(target) || goos == "windows" && slices.ContainsFunc(windowsCodes[target], matches) {
			return true
		}
	}
	return false
}
