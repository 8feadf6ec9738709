// SPDX-License-Identifier: Apache-2.0

// Package permit decides which node may start a job whose type has limits for the whole cluster.
//
// Each node reports all that it runs and wants, and receives permits in the answer. A report replaces the one before,
// so a lost answer leaks nothing. A node has one report under way at a time, and starts no job without a permit.
//
// The package does no I/O and reads no clock.
package permit
