// SPDX-License-Identifier: Apache-2.0

// Package backup defines where a service keeps its scheduled backups.
//
// Directories are built in, and the module contrib/s3 adds S3-compatible object storage. For other storage, implement
// [Store] and pass it to service.BackupStore. docs/backups.md describes schedules, retention and restoring.
package backup
