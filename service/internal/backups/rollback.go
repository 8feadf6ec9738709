// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/banyan-go/banyan/internal/backupset"
)

const blockerText = `A Banyan service created this file, because its -backup-dir is a URL.
Release f29c4384 takes the URL for a path, and would write its backups into a directory of this name.
This file makes it raise the alarm "backup failed" instead. Nothing else depends on it.
`

// blockURLAsPath keeps release f29c4384 from writing backups below dir after a rollback. That release takes s3://bucket
// for the relative path s3:/bucket, and reports success. It cannot create that path if s3: is a file.
func blockURLAsPath(dir, location string, log *slog.Logger) {
	if backupset.Scheme(location) == "" {
		return
	}
	first, _, _ := strings.Cut(location, "/")
	path := filepath.Join(dir, first)
	switch info, err := os.Stat(path); {
	case err != nil:
		_ = os.WriteFile(path, []byte(blockerText), 0o600) // where this fails, so does the directory
	case info.IsDir():
		log.Warn("an older build has written backups to a local directory instead of -backup-dir", "path", path,
			"remedy", "copy the backups that you need, and delete the directory")
	}
}
