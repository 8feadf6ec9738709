// SPDX-License-Identifier: Apache-2.0

// Package restoredrill restores a billing service on three real nodes to a point before a billing run, and checks the
// books of its payment provider.
package restoredrill
