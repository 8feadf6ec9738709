// SPDX-License-Identifier: Apache-2.0

// Package coldsort sorts slices where speed does not matter.
//
// [slices.SortFunc] is compiled again for each element type, which adds about 35 kB to a binary. These functions share
// the code of package sort, and produce the same order. They allocate, so hot paths use package slices.
package coldsort
