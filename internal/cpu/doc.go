// SPDX-License-Identifier: Apache-2.0

// Package cpu reports how much CPU time the program gets, and whether a cgroup limits that.
package cpu
