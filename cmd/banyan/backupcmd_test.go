// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/released/archive"
)

// runBackup runs a subcommand, and checks its exit code and that want is in its output or error.
func runBackup(t *testing.T, stdin io.Reader, code int, want string, args ...string) (stdout string) {
	t.Helper()
	var out bytes.Buffer
	c := root()
	c.SetIn(stdin)
	c.SetOut(&out)
	c.SetErr(io.Discard)
	c.SetArgs(append([]string{"backup"}, args...))
	err := c.ExecuteContext(t.Context())
	if all := fmt.Sprint(err, "\n", &out); exitCode(err) != code || !strings.Contains(all, want) {
		t.Errorf("backup %q: exit code %d, want %d and %q in %.500s", args, exitCode(err), code, want, all)
	}
	return out.String()
}

func TestBackupOfReleasedService(t *testing.T) {
	dir := archive.Unpack(t, "../../internal/test/released/main/testdata/stores-6fe7244.tgz", "service.backup")
	file := filepath.Join(dir, "service.backup")
	plain := runBackup(t, nil, 0, "", "fetch", file, "-")
	runBackup(t, strings.NewReader(plain), 0, "cart     500\ncounter  50\n", "kinds", "-")
	runBackup(t, nil, 0, "user:49/é\nuser:490/é\n", "keys", file, "cart", "--prefix", "user:49")
	runBackup(t, nil, 0, `"name": "far"`, "get", file, "cart/user:10/é")
	runBackup(t, nil, 0, `"state":{"version":7,"json":50}`, "export", file, "counter")
	runBackup(t, nil, exitNotFound, "not in the backup", "get", file, "cart/nobody")
	runBackup(t, nil, exitNotFound, `its kinds are ["cart" "counter"]`, "keys", file, "carts")
}

func TestBackupWarnings(t *testing.T) {
	var stderr strings.Builder
	c := root()
	c.SetOut(io.Discard)
	c.SetErr(&stderr)
	c.SetArgs([]string{"backup", "ls", t.TempDir(), "--before", "2999-01-01T00:00:00Z"})
	err := c.ExecuteContext(t.Context())
	for _, want := range []string{"--before is in the future", "no restore points found"} {
		if err != nil || !strings.Contains(stderr.String(), want) {
			t.Errorf("error %v, stderr %q, want %q", err, &stderr, want)
		}
	}
}

func TestBackupSources(t *testing.T) {
	const full, second = "shop-20270131T060000.000Z-0123abcd.backup.zst", "shop-20270131T060100.000Z-0123abcd.60000ms.zst"
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	check(os.CopyFS(dir, os.DirFS("../../internal/backupset/testdata/chain")))
	compressed, err := os.ReadFile(filepath.Join(dir, full))
	check(err)
	first := runBackup(t, bytes.NewReader(compressed), 0, "banyan db backup", "fetch", "-", "-")
	runBackup(t, nil, 0, first, "fetch", dir, "-", "--before", "2027-01-31T06:00:59Z")
	newest := runBackup(t, nil, 0, "", "fetch", dir, "-")

	fetched := filepath.Join(t.TempDir(), "shop.backup")
	runBackup(t, nil, 0, "", "fetch", dir, fetched, "--before", "2027-01-31T06:01:30Z")
	info, err := os.Stat(fetched)
	check(err)
	if want := time.Date(2027, 1, 31, 6, 1, 0, 0, time.UTC); !info.ModTime().Equal(want) {
		t.Errorf("the fetched file is dated %v, want %v", info.ModTime(), want)
	}

	if runtime.GOOS != "windows" {
		runBackup(t, nil, exitUsage, "needs the program banyan-mock", "ls", "mock://"+dir)
		installMockPlugin(t)
		runBackup(t, nil, 0, newest, "fetch", "mock://"+dir, "-")
		runBackup(t, nil, exitFailed, "no such bucket", "ls", "mock://"+dir+"/missing")
		runBackup(t, nil, exitFailed, "no such bucket", "kinds", "mock://"+dir+"/missing/"+full)
	}

	if list := runBackup(t, nil, 0, "incremental", "ls", dir); strings.Contains(list, "broken") {
		t.Error(list)
	}
	check(os.Remove(filepath.Join(dir, second)))
	runBackup(t, nil, 0, "broken", "ls", dir)
}

func TestBackupDatabases(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../internal/backupset/testdata/lineage")); err != nil {
		t.Fatal(err)
	}
	list := strings.Join(strings.Fields(runBackup(t, nil, 0, "", "ls", dir)), " ")
	for _, want := range []string{"DATABASE PARENT SUCCESSOR", "ok 0123abcd - 89abcdef", "ok 89abcdef 0123abcd -"} {
		if !strings.Contains(list, want) {
			t.Errorf("%q lacks %q", list, want)
		}
	}
	runBackup(t, nil, exitUsage, "different databases", "fetch", dir, "-")
	runBackup(t, nil, 0, "drill", "fetch", dir, "-", "--database", "fedcba98")
	runBackup(t, nil, exitUsage, "no backups of database", "fetch", dir, "-", "--database", "fedcba99")
	if names := runBackup(t, nil, 0, "", "ls", dir, "--database", "fedcba98", "-o", "name"); strings.Count(names, "\n") != 1 {
		t.Errorf("got %q, want one backup", names)
	}

	runBackup(t, nil, exitUsage, "needs --successor", "retire", dir, "fedcba98")
	runBackup(t, nil, exitUsage, "no backups of database", "retire", dir, "fedcba98", "--successor", "../x")
	runBackup(t, nil, exitUsage, "cannot succeed itself", "retire", dir, "fedcba98", "--successor", "fedcba98")
	runBackup(t, nil, exitUsage, "0123abcd is retired", "retire", dir, "89abcdef", "--successor", "0123abcd")
	location := dir
	if runtime.GOOS != "windows" {
		installMockPlugin(t)
		location = "mock://" + dir
	}
	runBackup(t, nil, 0, "", "retire", location, "fedcba98", "--successor", "89abcdef")
	runBackup(t, nil, 0, "successor", "fetch", dir, "-")
}

// installMockPlugin serves mock://DIRECTORY.
func installMockPlugin(t *testing.T) {
	const script = `#!/bin/sh
cd "${2#mock://}" || { echo no such bucket >&2; exit 1; }
case "$1" in
get) cat "$3" ;;
put) cat >"$3" ;;
*) printf '{"Name":"%s"}\n' * ;;
esac
`
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "banyan-mock"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}
