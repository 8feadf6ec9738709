// SPDX-License-Identifier: Apache-2.0

// Package erlfile reads the files of ets:tab2file and mnesia:backup, to move their rows into Go.
//
// # Import a table
//
// [Import] checks the whole file, and then calls a function for each row of one table. [Row.Scan] converts the fields
// by the rules of package etf. The function stores them where they belong: in a table of package ets or db, or by a
// call to an entity.
//
// # Explore a file
//
// [Rows] yields the rows of all tables as terms, with a description of their table.
//
// # Limits
//
// Files of OTP 25 to 29 are supported, as written by the default backup module of Mnesia. Incremental backups, dets
// files and the files in Mnesia's own directory are not. A row can have 256 MiB. Memory use does not grow with the file.
package erlfile
