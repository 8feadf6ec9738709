// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"
)

func TestURLCannotBecomePath(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a path cannot contain a URL there")
	}
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	const url = "S3://bucket/shop?endpoint=https://minio.internal"
	asOlderBuild := func(dir string) error { return os.MkdirAll(dir+"/"+url, 0o700) }

	blocked := t.TempDir()
	blockURLAsPath(blocked, "backups/shop", logger)
	if files, _ := os.ReadDir(blocked); len(files) > 0 {
		t.Errorf("a path has left %v", files)
	}
	blockURLAsPath(blocked, url, logger)
	blockURLAsPath(blocked, url, logger)
	if err := asOlderBuild(blocked); err == nil || log.Len() > 0 {
		t.Errorf("the older build got %v, and the log has %q", err, &log)
	}

	used := t.TempDir()
	if err := asOlderBuild(used); err != nil {
		t.Fatal(err)
	}
	blockURLAsPath(used, url, logger)
	if !strings.Contains(log.String(), "local directory") {
		t.Errorf("the log has %q, want a warning", &log)
	}
}
