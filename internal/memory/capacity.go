// SPDX-License-Identifier: Apache-2.0

package memory

import "github.com/KimMachineGun/automemlimit/memlimit"

// Capacity returns the lowest limit of the process's cgroup and its ancestors, or the machine's memory if that is less.
// It returns 0 if neither is known.
func Capacity() uint64 {
	machine, _ := memlimit.FromSystem() // 0 on error
	if group, err := memlimit.FromCgroup(); err == nil && (machine == 0 || group < machine) {
		return group
	}
	return machine
}
