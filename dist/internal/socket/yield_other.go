// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package socket

// canYield says whether yieldProcessor works.
const canYield = false

func yieldProcessor() {}
