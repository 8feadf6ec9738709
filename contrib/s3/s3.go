// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"github.com/banyan-go/banyan/contrib/s3/internal/bucket"
	"github.com/banyan-go/banyan/service"
)

// Backups returns an option that lets -backup-dir, -restore and -check-state accept s3:// URLs. An invalid URL stops
// the service at startup. A bucket that cannot be written raises the alarm "backup failed".
func Backups() service.Option { return service.BackupStore("s3", bucket.Open) }
