// SPDX-License-Identifier: Apache-2.0

// Package badrow lets a roster follow a table past rows that it cannot decode. Any other reader of a table gets the
// error of such a row, so that it cannot take the row for a zero value, or for one that is missing.
package badrow
