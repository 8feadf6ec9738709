// SPDX-License-Identifier: Apache-2.0

// Package backups takes the scheduled backups of a service, deletes old ones, and raises the alarms about both.
package backups
