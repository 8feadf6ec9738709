// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// dirContains reports whether a file below dir contains marker.
func dirContains(t *testing.T, dir string, marker []byte) (found bool) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		found = found || bytes.Contains(data, marker)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestDBCompactCommand(t *testing.T) {
	needs.Time(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n, flags := shop(t)
	flags = append(flags, "--timeout", "2m")
	flag := func(name string) string { return flags[slices.Index(flags, name)+1] }
	try(t, exitNotFound, "", flags, "db", "compact")
	try(t, exitUsage, "", flags, "db", "compact", "people")
	try(t, exitUnreachable, "", append(slices.Clone(flags), "--node", "nobody@127.0.0.1"), "db", "compact")

	dir, founders := t.TempDir(), []banyan.Atom{n.Name()}
	d, err := db.Start(t.Context(), n, db.Options{Dir: dir, Expect: founders})
	check(err)
	defer d.Close()
	people, err := db.NewTable[string, []byte](t.Context(), d, "people")
	check(err)
	value := make([]byte, 24)
	_, _ = rand.Read(value) // it never fails
	check(d.Update(t.Context(), func(tx *db.Tx) error { return people.Put(tx, "alice", value) }))
	check(d.Update(t.Context(), func(tx *db.Tx) error { return people.Delete(tx, "alice") }))
	if !dirContains(t, dir, value) {
		t.Fatal("the value is not on disk before the compaction")
	}
	try(t, 0, "", flags, "db", "compact")
	if dirContains(t, dir, value) {
		t.Error("the value is still on disk")
	}

	// The second of two nodes does not vote, so the first keeps its quorum without it.
	port, err := strconv.Atoi(flag("--epmd-port"))
	check(err)
	second, err := banyan.Start("shop2@127.0.0.1",
		banyan.WithTransport(dist.New(dist.Config{CookieFile: flag("--cookie-file"), Names: &dist.EPMD{Port: port}})))
	check(err)
	defer func() { _ = second.Stop(context.Background()) }()
	check(second.Connect(t.Context(), n.Name()))
	d2, err := db.Start(t.Context(), second, db.Options{Expect: founders})
	check(err)
	check(d2.Close())
	if text := try(t, exitPartial, "", flags, "db", "compact"); !strings.Contains(text, "shop2@127.0.0.1: it is down") {
		t.Errorf("with a node down: %s", text)
	}
}
