// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEntityRestore(t *testing.T) {
	n := newWalletNode(t, "a@127.0.0.1")
	n.open("changed", "deleted", "same")
	before, _ := n.entity(nil, 0, "", "export", "wallet")
	var backup bytes.Buffer
	if err := n.db.Backup(n.ctx, &backup); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(file, backup.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	n.entity(strings.NewReader(`{"key":"changed","state":{"Owner":"bob","Entries":{"1":"wrong"}}}`), 0, "", "import", "wallet", "--overwrite")
	n.entity(nil, 0, "", "delete", "wallet/deleted")
	n.open("young")

	n.entity(bytes.NewReader(backup.Bytes()[:backup.Len()-1]), exitUsage, "truncated", "restore", "wallet", "--from", "-", "--all")
	n.entity(nil, exitUsage, "exactly one of", "restore", "wallet", "--from", file, "--prefix", "")
	n.entity(nil, exitUsage, "invalid time", "restore", "wallet", "--from", file, "--all", "--before", "")
	n.entity(nil, 0, "would restore 2, unchanged 1, not in backup 1", "restore", "wallet", "--from", file, "--all", "--dry-run")
	n.entity(strings.NewReader("deleted\r\nchanged\r\n"), 0, "restored 2,", "restore", "wallet", "--from", file, "--keys", "-")
	n.entity(nil, exitNotFound, "restored 0, unchanged 1, not in backup 1", "restore", "wallet", "--from", file, "changed", "young")
	n.entity(nil, 0, before+`{"key":"young"`, "export", "wallet")
}
