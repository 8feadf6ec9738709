// SPDX-License-Identifier: Apache-2.0

// Package backupset names, writes, finds and opens the backups in a backup.Store.
//
//	SERVICE-20270131T060000Z.backup                  a full backup, uncompressed
//	SERVICE-20270131T060000.000Z-CHAIN.backup.zst    a full backup that begins a chain
//	SERVICE-20270131T060100.000Z-CHAIN.60000ms.zst   an increment, with the distance to the one that it follows
//
// Each of them is a restore point. One process writes all objects of a chain, under a random name, so that two writers
// cannot mix their increments. CHAIN begins with the name of the database.
//
// Empty objects say what the names of points cannot, because released builds must still parse those. TIME is spelled as
// in the name of the point.
//
//	SERVICE-TIME-DATABASE.label               the full backup of TIME is of DATABASE
//	SERVICE-TIME-DATABASE-PARENT.label        and that was restored or copied from PARENT
//	SERVICE-TIME-DATABASE-SUCCESSOR.retired   DATABASE ended with its point of TIME; SUCCESSOR may delete its points
//
// The names are the only catalog.
package backupset
