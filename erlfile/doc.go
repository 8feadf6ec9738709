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
// Files of OTP 25 and 29 are tested, as written by the default backup module of Mnesia. Dets files and the files in
// Mnesia's own directory are not supported. An incremental backup has only the changed rows, and Import cannot tell it
// from a full one. A row can have 256 MiB. Import keeps in memory only the keys that were written during a backup.
package erlfile
