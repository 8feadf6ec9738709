// SPDX-License-Identifier: Apache-2.0

// Package stack grows the stack of a goroutine ahead of need.
//
// A goroutine starts with 2 KiB. Go doubles that when it is used up, and adjusts each frame on it. Deep in a call chain
// that is a third of the cost of a short-lived process, and it may happen twice. Near the bottom it costs little.
package stack
