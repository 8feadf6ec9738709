// SPDX-License-Identifier: Apache-2.0

package dist

import "syscall"

// releasePages gives the pages of b back to the kernel; b reads as zeros then. It is best effort.
func releasePages(b []byte) { _ = syscall.Madvise(b, syscall.MADV_DONTNEED) }
