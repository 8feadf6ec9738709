// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package erltools

import "time"

// cpuTime is how much CPU time the program has used.
func cpuTime() time.Duration { return runtimeCPUTime() }
