// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/httpserve"
)

func TestPrintConfigReportsAllRefusals(t *testing.T) {
	data := volumeWith(t, "old@127.0.0.1")
	missing := filepath.Join(t.TempDir(), "missing")
	args := []string{"-data", data, "-meet", writeFile(t, ""), "-cookie-file", missing + ".cookie", "-tls", missing + ".tls",
		"-admin", "127.0.0.1:0", "-admin-auth", missing}
	want := []string{"start with -node old@", "-meet needs", "missing.cookie", "missing.tls", "-admin-auth"}
	if safe := httpserve.DefaultLimit(httpserve.OpenFiles()); safe > 0 {
		args = append(args, "-max-connections", strconv.Itoa(safe+1))
		want = append(want, "-max-connections")
	}
	var shown strings.Builder
	err := new(parts).printConfig(configOf(t, args...), &shown)
	for _, text := range want {
		if !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}
	if entries, err := os.ReadDir(data); len(entries) != 1 || !strings.Contains(shown.String(), "missing.tls") {
		t.Errorf("-data has %v, %v; the output is %s", entries, err, &shown)
	}
}

func TestPrintConfigNextToLiveNode(t *testing.T) {
	t.Parallel()
	args := alone(t, "-http", free(t))
	startNode(t, parts{}, args...).ready()
	if err := new(parts).printConfig(configOf(t, args...), new(strings.Builder)); err != nil {
		t.Error(err)
	}
}

func TestRestoreIsNotSkipped(t *testing.T) {
	t.Parallel()
	args := alone(t)
	n := startNode(t, parts{}, append(args, "-http", free(t))...)
	n.ready()
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	err := Run(t.Context(), "shop", append(args, "-restore", writeFile(t, "")))
	if !strings.Contains(fmt.Sprint(err), "not from a backup") {
		t.Errorf("got %v", err)
	}
	restored := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for before, refused := range map[time.Time]bool{{}: false, restored.Add(-time.Hour): false, restored.Add(time.Hour): true} {
		if err := checkRestored(restored.UnixMicro(), backupset.Source{Before: before}); (err != nil) != refused {
			t.Errorf("-restore-before %v: got %v", before, err)
		}
	}
}
