// SPDX-License-Identifier: Apache-2.0

// Package extsort sorts more records than fit in memory, using a temporary file.
package extsort
