// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
)

// TestForum checks what a three-node service of cf9841e8 stored: edited logs, keys that a consumer holds, stored
// errors, and runs that select, have continued or are parked in doubt.
func TestForum(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	unpack := func(name string) string {
		return filepath.Join(archive.Unpack(t, "testdata/forum/stores-cf9841e8.tgz", name), name)
	}
	forum := harness.Build(t, ".", "-ldflags=-s", "testdata/forum/main.go")
	harness.Run(t, harness.Cmd(forum, "check", unpack("service")))
	harness.Run(t, harness.Cmd(forum, "check", t.TempDir(), unpack("service.backups")))
}
