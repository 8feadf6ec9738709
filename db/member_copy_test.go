// SPDX-License-Identifier: Apache-2.0

package db_test

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestCopiedFolderIsRefused: a node that is started on a copy of another node's folder, as a cloned machine is, does
// not count as the same voter: it is refused, and told who the other one is.
func TestCopiedFolderIsRefused(t *testing.T) {
	needs.Time(t)
	dirs := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, dirs)
		s.close("n3@sim")
		if err := os.CopyFS(dirs+"/n4@sim", os.DirFS(dirs+"/n3@sim")); err != nil {
			t.Fatal(err)
		}
		s.start("n3@sim")
		s.sim.Start("n4@sim")
		s.sim.Connect("n3@sim", "n4@sim")
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		d, err := db.Start(ctx, s.sim.Node("n4@sim"), db.Options{Dir: dirs + "/n4@sim"})
		if err == nil {
			t.Error("two nodes are one voter", d.Close())
		} else if !strings.Contains(err.Error(), "n3@sim") {
			t.Error(err)
		}
	})
}
