// SPDX-License-Identifier: Apache-2.0

// Package freeport finds TCP ports of loopback for programs that must be told their port before they listen.
// Any goroutine may call it. A program that asks the system for this very port can still take it.
package freeport
