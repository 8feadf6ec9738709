// SPDX-License-Identifier: Apache-2.0

//go:build unix

package httpserve

import (
	"math"
	"syscall"
)

// OpenFiles returns how many files the process may open, or 0 if it has no limit. Go has raised the soft limit to the
// hard one.
func OpenFiles() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil || uint64(limit.Cur) > math.MaxInt32 { // some systems have an int64
		return 0
	}
	return int(limit.Cur)
}
