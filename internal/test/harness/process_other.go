// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package harness

import "syscall"

func attributes(Command) *syscall.SysProcAttr { return nil }
