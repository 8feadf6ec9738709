// SPDX-License-Identifier: Apache-2.0

// Package etstext declares how tools read the rows of an ets table without knowing its types.
package etstext

// Row is a row as text.
type Row struct {
	// Key and Value are JSON. A value that encoding/json refuses or would shorten, such as a struct with unexported
	// fields, is a string as package fmt prints it.
	Key, Value string
	// Cut reports that one of them was too long, and is a string with its beginning.
	Cut bool
}

// Window selects rows of a table.
type Window struct {
	// From and Before bound the keys of an ordered table. They are JSON, or "" for no bound. A string needs no quotes.
	From, Before string
	// Skip is the number of rows to skip first.
	Skip int
	// Bytes limits each key and value. The default is 4096, and the maximum 64 KiB.
	Bytes int
}
