// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
)

// TestServices lets the program of each stored service check its data directories and its backup. The check is a
// separate program, so that its types have the names that they were stored with.
func TestServices(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	for _, service := range archive.Services {
		t.Run(service.Name, func(t *testing.T) {
			t.Parallel()
			source := filepath.Join("testdata", service.Name)
			unpack := func(t *testing.T, name string) string {
				return filepath.Join(archive.Unpack(t, filepath.Join(source, service.Archive), name), name)
			}
			checker := harness.Build(t, ".", "-ldflags=-s", filepath.Join(source, "main.go"))
			t.Run("directory", func(t *testing.T) {
				harness.Run(t, harness.Cmd(checker, "check", unpack(t, "service")))
			})
			t.Run("backup", func(t *testing.T) {
				harness.Run(t, harness.Cmd(checker, "check", t.TempDir(), unpack(t, service.Backup)))
			})
		})
	}
}

// TestRehearsals runs servicetest.Rehearse on the backups whose programs have a test for that.
func TestRehearsals(t *testing.T) {
	needs.Nightly(t)
	t.Parallel()
	for _, name := range []string{"ledger", "club"} {
		t.Run(name, func(t *testing.T) {
			source := "testdata/" + name
			harness.Run(t, harness.Cmd("go", "test", source+"/main.go", source+"/rehearse_test.go"))
		})
	}
}

func TestEveryArchiveIsListed(t *testing.T) {
	found, err := filepath.Glob("testdata/*/*.tgz")
	harness.Check(t, err)
	var listed []string
	for _, service := range archive.Services {
		listed = append(listed, filepath.Join("testdata", service.Name, service.Archive))
	}
	slices.Sort(listed)
	if !slices.Equal(found, listed) {
		t.Errorf("testdata has the archives %q, but archive.Services lists %q", found, listed)
	}
}
