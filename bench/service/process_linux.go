// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of the times in /proc/PID/stat (USER_HZ).
const clockTick = 10 * time.Millisecond

// treeCPUTime returns the user and system time of the given processes and all their descendants, including those
// that have exited.
func treeCPUTime(roots []int) (total time.Duration) {
	for _, used := range tree(roots) {
		total += used
	}
	return total
}

// treeSwitches returns the context switches of the live threads of the given processes and all their descendants.
func treeSwitches(roots []int) (total int64) {
	for pid := range tree(roots) {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid)) // the pattern is valid
		for _, path := range threads {
			status, _ := os.ReadFile(path) // the thread may have exited
			for line := range strings.Lines(string(status)) {
				if _, number, ok := strings.Cut(line, "voluntary_ctxt_switches:"); ok { // and nonvoluntary
					n, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
					total += n
				}
			}
		}
	}
	return total
}

// tree returns the given processes and all their descendants, with their CPU times.
func tree(roots []int) map[int]time.Duration {
	cpu, children := map[int]time.Duration{}, map[int][]int{}
	entries, _ := os.ReadDir("/proc") // without it the totals are 0
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if parent, used, ok := readStat(pid); ok {
			cpu[pid], children[parent] = used, append(children[parent], pid)
		}
	}
	found := map[int]time.Duration{}
	for pending := roots; len(pending) > 0; pending = append(pending[1:], children[pending[0]]...) {
		found[pending[0]] = cpu[pending[0]]
	}
	return found
}

// readStat returns a process's parent, and the CPU time of the process and of the children that it has waited for.
func readStat(pid int) (parent int, cpu time.Duration, ok bool) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, false // it has exited
	}
	// Field 2 is the command name in parentheses, and may contain spaces. These are the indexes after it.
	const ppid, utime, cstime = 1, 11, 14
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= cstime {
		return 0, 0, false
	}
	for _, field := range fields[utime : cstime+1] {
		ticks, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, 0, false
		}
		cpu += time.Duration(ticks) * clockTick
	}
	parent, err = strconv.Atoi(fields[ppid])
	return parent, cpu, err == nil
}
