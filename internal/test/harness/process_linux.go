// SPDX-License-Identifier: Apache-2.0

package harness

import "syscall"

// attributes puts a child in its own process group, so that Ctrl-C reaches only the parent. If the parent exits without
// stopping the child, the kernel aborts it.
func attributes(c Command) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: c.Abort}
	if c.User != nil {
		attr.Credential = &syscall.Credential{Uid: uint32(c.User.UID), Gid: uint32(c.User.GID)}
	}
	return attr
}
