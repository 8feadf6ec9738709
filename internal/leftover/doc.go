// SPDX-License-Identifier: Apache-2.0

// Package leftover encodes the casts that a process leaves, for its successor on another node. Packages place, roster
// and route put them into their own messages.
package leftover
