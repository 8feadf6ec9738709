// SPDX-License-Identifier: Apache-2.0

//go:build !banyan_portable

#include "textflag.h"

// func ID() uintptr
TEXT ·ID(SB), NOSPLIT, $0-8
	MOVQ (TLS), AX
	MOVQ AX, ret+0(FP)
	RET

// func peek(address uintptr) uintptr
TEXT ·peek(SB), NOSPLIT, $0-16
	MOVQ address+0(FP), CX
	MOVQ (CX), DX
	MOVQ DX, ret+8(FP)
	RET

// func pointerTo(address uintptr) *uintptr
TEXT ·pointerTo(SB), NOSPLIT, $0-16
	MOVQ address+0(FP), CX
	MOVQ CX, ret+8(FP)
	RET
