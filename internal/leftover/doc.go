// SPDX-License-Identifier: Apache-2.0

// Package leftover encodes the casts that a process leaves to its successor on another node. Rosters and pools use it.
package leftover
