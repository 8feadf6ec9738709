// SPDX-License-Identifier: Apache-2.0

// Package budget divides the memory that a node has for work which could also wait on disk.
//
// Each class of work, such as a job type, may hold a multiple of the memory that is still free. These are the dynamic
// thresholds of switches with shared buffers (Choudhury and Hahne, 1998). A class that stalls thus always leaves memory
// to the others, and none needs to know how many there are.
//
// All types are safe for concurrent use. A nil [Pool] has no limit.
package budget
