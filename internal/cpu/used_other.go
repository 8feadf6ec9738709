// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package cpu

import "time"

// Used reports that the CPU time is not known on this system.
func Used() (t time.Duration, known bool) { return 0, false }
