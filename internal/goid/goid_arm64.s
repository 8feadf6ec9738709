// SPDX-License-Identifier: Apache-2.0

//go:build !banyan_portable

#include "textflag.h"

// func ID() uintptr
TEXT ·ID(SB), NOSPLIT, $0-8
	MOVD g, R0
	MOVD R0, ret+0(FP)
	RET

// func peek(address uintptr) uintptr
TEXT ·peek(SB), NOSPLIT, $0-16
	MOVD address+0(FP), R1
	MOVD (R1), R0
	MOVD R0, ret+8(FP)
	RET

// func pointerTo(address uintptr) *uintptr
TEXT ·pointerTo(SB), NOSPLIT, $0-16
	MOVD address+0(FP), R0
	MOVD R0, ret+8(FP)
	RET
