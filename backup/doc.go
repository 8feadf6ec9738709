// SPDX-License-Identifier: Apache-2.0

// Package backup defines the storage interface for a service's scheduled backups.
//
// Directories are supported without further code, and the module contrib/s3 adds S3-compatible object storage.
// docs/backups.md describes schedules, retention and restoring.
//
// # Use other storage
//
// Implement [Store], and register a URL scheme for it with this option of package service:
//
//	service.BackupStore("vault", func(url string) (backup.Store, error) {
//		return newVaultStore(url) // checks the URL, without using the network
//	})
//
// The flags -backup-dir, -restore and -check-state then accept URLs such as vault://backups/shop.
package backup
