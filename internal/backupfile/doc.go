// SPDX-License-Identifier: Apache-2.0

// Package backupfile reads, writes and merges backups without a database.
//
// A backup is one line of text and then frames. A frame is kind(1), the length(4) of its data, the data, and the
// CRC-32C(4) of all that. Numbers are big-endian.
//
//	'T' name definition     the following frames belong to this table
//	'X' first(2) last(2)... slots whose earlier rows are void; only in an increment, once after each 'T'
//	'R' rows                each is slot(2), and key and value with their lengths(4)
//	'E' tables(8) rows(8)   the last frame
//
// Tables are in the order of their names, and rows in the order of their keys. An increment lists all tables, and the
// rows that have changed since the backup that it follows. The highest bit of its slot marks a deleted row.
package backupfile
