// SPDX-License-Identifier: Apache-2.0

// Package fair is a queue whose lanes take turns, so that a long lane does not delay the others.
package fair
