// SPDX-License-Identifier: Apache-2.0

//go:build unix && (!linux || race)

package socket

import "syscall"

// These also tell the race detector that a read follows the write of its data.

func read(fd int, b []byte) (int, error)  { return syscall.Read(fd, b) }
func write(fd int, b []byte) (int, error) { return syscall.Write(fd, b) }
