// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package memlimit

/*
#include <malloc.h>

static void trim(void) {
#ifdef __GLIBC__
	malloc_trim(0);
#endif
}
*/
import "C"

// trim returns the free memory of the C allocator to the kernel. The database frees its caches and memtables from many
// threads, and glibc then keeps more than they use.
func trim() { C.trim() }
