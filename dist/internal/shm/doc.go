// SPDX-License-Identifier: Apache-2.0

// Package shm passes bytes between two programs of one Linux machine through a ring of slots in shared memory.
//
// A ring has one Writer and one Reader. The caller tells the reader by other means that the next slot is filled, and
// with how much. The reader counts in the memory how many slots it has taken. An eventfd wakes a writer that waits.
//
// The writer makes a Request, and sends its address to the reader. The reader calls Grant. That makes the memory and
// sends its descriptor to the address, an abstract Unix socket. So the two programs must share a network namespace,
// but no user, file system or process namespace. No step waits, and nothing outlives the two programs.
package shm
