// SPDX-License-Identifier: Apache-2.0

//go:build 386 || arm || mips || mipsle

package term

// The runtime and package etf assume that int has 64 bits. Both import this package, so this undefined name is the
// only error that the compiler reports.
const _ = Banyan_requires_a_64_bit_GOARCH_such_as_amd64_or_arm64
