// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package httpserve

// OpenFiles returns 0, because sockets and files share no small limit.
func OpenFiles() int { return 0 }
