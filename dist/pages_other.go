// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package dist

// releasePages does nothing here.
func releasePages([]byte) {}
