// SPDX-License-Identifier: Apache-2.0

// Package errno matches socket errors on all operating systems.
//
// On Windows, constants such as syscall.ECONNREFUSED are values that Go invents. Sockets return Winsock and Win32 codes
// instead, which errors.Is does not match with them.
package errno
