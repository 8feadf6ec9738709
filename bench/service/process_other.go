// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package main

import "time"

// treeCPUTime returns 0: CPU time is measured only on Linux.
func treeCPUTime([]int) time.Duration { return 0 }

// treeSwitches returns 0: only Linux reports context switches here.
func treeSwitches([]int) int64 { return 0 }

// readProcesses returns an empty table.
func readProcesses() processTable { return processTable{} }

// readHostTime returns zero times.
func readHostTime() hostTime { return hostTime{} }
