// SPDX-License-Identifier: Apache-2.0

// Package memlimit determines how much memory the Go runtime may use, and how much of that is in use.
//
// A soft limit from GOMEMLIMIT or debug.SetMemoryLimit is taken as it is. Without one, the budget is the memory of the
// cgroup or the machine, less a reserve and what the process holds outside the Go runtime, such as Pebble's caches.
// While a [Meter] is open, the package keeps the runtime's soft limit at that budget.
package memlimit
