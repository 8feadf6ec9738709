// SPDX-License-Identifier: Apache-2.0

// Package alarms judges the state of a node's database. It has no clock and no effects.
package alarms
