// SPDX-License-Identifier: Apache-2.0

// Package memory tells how much memory the process has, and lets a program with a small heap use a little more of it
// to save CPU time.
package memory
