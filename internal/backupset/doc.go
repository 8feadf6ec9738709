// SPDX-License-Identifier: Apache-2.0

// Package backupset names, writes, finds and opens the backups in a backup.Store.
//
//	SERVICE-20270131T060000Z.backup                  a full backup, uncompressed
//	SERVICE-20270131T060000.000Z-CHAIN.backup.zst    a full backup that begins a chain
//	SERVICE-20270131T060100.000Z-CHAIN.60000ms.zst   an increment, with the distance to the one that it follows
//
// Each of them is a restore point. One process writes all objects of a chain, under a random name, so that two writers
// cannot mix their increments. The names are the only catalog.
package backupset
