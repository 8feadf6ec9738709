// SPDX-License-Identifier: Apache-2.0

// Package textfile reads text files as people save them: editors add a byte-order mark, and some write UTF-16.
//
//	text, err := textfile.Decode(b)
//
// # Concurrency
//
// Its functions may be called from any goroutine.
package textfile
