// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/test/needs"
)

func TestBackupSettingsAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"-backup-dir s3://bucket":               "s3.Backups()",
		"-backup-dir s3:/bucket":                "want s3://",
		"-backup-dir s3://key:hunter2@bucket":   "contains a password",
		"-restore gs://bucket":                  "cannot use gs://",
		"-backup-increments 1m":                 "without -backup-dir",
		"-backup-dir d -backup-increments 7h":   "less than -backup-every",
		"-restore-before 1h":                    "needs -restore",
		"-restore d -restore-before 2027-01-31": "with a zone",
	} {
		err := newConfig("shop", nil, io.Discard).read(strings.Fields(args), func(string) (string, bool) { return "", false })
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestRestoredServiceNamesItsParent(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	dir := t.TempDir()
	start := func(args ...string) *testNode {
		return startNode(t, parts{}, alone(t, append(args, "-http", free(t), "-backup-dir", dir, "-backup-every", "1s", "-backup-keep", "100")...)...)
	}
	await := func(n *testNode, index int) (d *backupset.Database) {
		n.ready()
		defer n.stop()
		eventually(t, func() error {
			objects, err := backupset.Dir(dir).List(t.Context(), "")
			databases := backupset.NewCatalog(objects, "shop", "").Databases
			if len(databases) <= index {
				return errors.Join(errors.New("no backup of a new database"), err)
			}
			d = databases[index]
			return nil
		})
		return d
	}
	original := await(start(), 0)
	child := await(start("-restore", dir), 1)
	if original.Parent != "" || child.Parent != original.Name {
		t.Errorf("%v was restored from %v", child, original)
	}
}
