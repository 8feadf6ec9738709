// SPDX-License-Identifier: Apache-2.0

package socket

import "syscall"

// canYield says whether yieldProcessor works.
const canYield = true

// yieldProcessor lets another thread have the processor, if one wants it.
func yieldProcessor() { _, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) }
