// SPDX-License-Identifier: Apache-2.0

// Package rowcache keeps rows of a state store in memory, so that a read neither searches the store nor decodes the
// row again. It has single rows, and ordered lists of the rows of tables that were scanned whole. Its size is bounded.
//
// The store announces each change before it makes it, and the cache drops or replaces what is about to change. So a
// cached row is always the newest one, and it is also right for an older snapshot if its version is not beyond that
// snapshot's index. A reader may add only what it has read after the last announced change of that table was made.
//
//	r, _ := cache.Open(group) // before the snapshot is taken
//	r = r.At(index)           // of the snapshot
//	if r.Get(key) == nil {
//		r.Add(key, value, version) // as read from the snapshot
//	}
//
// Any goroutine may use a cache. It may drop or refuse anything at any time.
package rowcache
