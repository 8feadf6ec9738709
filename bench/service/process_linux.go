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

	"golang.org/x/sys/unix"
)

// clockTick is the unit of the times in /proc/PID/stat (USER_HZ).
const clockTick = 10 * time.Millisecond

// treeCPUTime returns the user and system time of the given processes and all their descendants, including those
// that have exited.
func treeCPUTime(roots []int) (total time.Duration) {
	for _, used := range readProcesses().tree(roots) {
		total += used
	}
	return total
}

// treeSwitches returns the context switches of the live threads of the given processes and all their descendants.
func treeSwitches(roots []int) (total int64) {
	for pid := range readProcesses().tree(roots) {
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

func readProcesses() processTable {
	table := processTable{cpu: map[int]time.Duration{}, children: map[int][]int{}}
	entries, _ := os.ReadDir("/proc") // without it the totals are 0
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if parent, used, ok := readStat(pid); ok {
			table.cpu[pid] = used
			table.children[parent] = append(table.children[parent], pid)
		}
	}
	return table
}

func readHostTime() (t hostTime) {
	stat, _ := os.ReadFile("/proc/stat") // without it the times are 0
	line, _, _ := strings.Cut(string(stat), "\n")
	fields := strings.Fields(line)
	// These are the indexes in the first line. The fields after steal are already included in earlier ones.
	const (
		user   = 1
		idle   = 4
		iowait = 5
		steal  = 8
	)
	for i := user; i <= steal && i < len(fields); i++ {
		ticks, _ := strconv.ParseInt(fields[i], 10, 64)
		t.total += time.Duration(ticks) * clockTick
		if i != idle && i != iowait {
			t.busy += time.Duration(ticks) * clockTick
		}
	}
	return t
}

// readStat returns a process's parent, and the CPU time of the process and of the children that it has waited for.
func readStat(pid int) (parent int, cpu time.Duration, ok bool) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, false // it has exited
	}
	// Field 2 is the command name in parentheses, and may contain spaces. These are the indexes after it.
	const ppid, cutime, cstime = 1, 13, 14
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= cstime {
		return 0, 0, false
	}
	cpu, ok = ownCPUTime(pid)
	if !ok {
		return 0, 0, false
	}
	for _, field := range fields[cutime : cstime+1] {
		ticks, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, 0, false
		}
		cpu += time.Duration(ticks) * clockTick
	}
	parent, err = strconv.Atoi(fields[ppid])
	return parent, cpu, err == nil
}

// ownCPUTime reads the CPU clock of a process. /proc rounds that down to clockTick, which is more than a backend of a
// throttled PostgreSQL server uses in a round.
func ownCPUTime(pid int) (cpu time.Duration, ok bool) {
	const cpuClockSched = 2
	clock := ^int32(pid)<<3 | cpuClockSched // as in clock_getcpuclockid(3)
	var t unix.Timespec
	err := unix.ClockGettime(clock, &t)
	return time.Duration(t.Nano()), err == nil
}
