// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// volumeWith returns a volume with the directories of nodes. Those with a "?" have not joined a database yet.
func volumeWith(t *testing.T, dirs string) string {
	t.Helper()
	root := t.TempDir()
	for dir := range strings.FieldsSeq(dirs) {
		dir, first := strings.CutSuffix(dir, "?")
		err := os.MkdirAll(filepath.Join(root, dir, "log"), 0o700)
		if first && err == nil {
			err = os.WriteFile(filepath.Join(root, dir, firstStartFile), nil, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func configOf(t *testing.T, args ...string) *config {
	t.Helper()
	c := newConfig("shop", nil, io.Discard)
	if err := c.read(args, func(string) (string, bool) { return "", false }); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestDataOfAnotherNode(t *testing.T) {
	const pods = " -nodes s@p0,s@p1,s@p2"
	for _, c := range []struct {
		dirs, data, args string
		refusal          string
		awaited, unused  int
	}{
		{"", ".", "-node a@h", "", 0, 0},
		{"a@h", ".", "-node a@h", "", 0, 0},
		{"lost+found", ".", "-node a@h", "", 0, 0},
		{"s@p1? s@p2? s@p7?", ".", "-node s@p0" + pods, "", 0, 0},
		{"s@p0 s@p1 s@p3", ".", "-node s@p1" + pods, "", 0, 0},
		{"s@p0 s@p1 s@p3", ".", "-node s@p2" + pods, "", 3, 0},
		{"s@p0 s@p1 s@p3", ".", "-node s@p4" + pods, "", 0, 0},
		{"s@p1", ".", "-node s@p0" + pods, "", 1, 0},
		{"member@p3", ".", "-node s@p4" + pods, "", 0, 0},
		{"a@old?", ".", "-node a@new", "", 0, 0},
		{"a@h b@h", ".", "-node b@h", "", 0, 1},
		{"worker@old", ".", "-node worker@new -nodes a@h", "", 0, 1},
		{"a@h a@h/a@h", "a@h", "-node a@h", "", 0, 1},
		{"a@old", ".", "-node a@new", "start with -node a@old", 0, 1},
		{"a@old a@new?", ".", "-node a@new", "start with -node a@old", 0, 1},
		{"a@h", ".", "-node b@h", "start with -node a@h", 0, 1},
		{"shop@h s@p1?", ".", "-node s@p0" + pods, "start with -node shop@h", 0, 1},
		{"a@h", "a@h", "-node a@h", "set -data to", 0, 1},
	} {
		config := configOf(t, append(strings.Fields(c.args), "-data", filepath.Join(volumeWith(t, c.dirs), c.data))...)
		awaited, err := config.checkOtherData()
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) || len(awaited) != c.awaited {
			t.Errorf("%+v: got %q, %v", c, awaited, err)
		}
		if unused := config.unusedData([]banyan.Atom{"member@p3"}); len(unused) != c.unused {
			t.Errorf("%+v: got the unused databases %q", c, unused)
		}
	}
}

func TestNodesShareAVolume(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	data := t.TempDir()
	common := alone(t, "-data", data, "-meet", t.TempDir(), "-drain", "1s", "-nodes", "a@127.0.0.1,b@127.0.0.1,c@127.0.0.1")
	items := 0
	// Each node has opened its files, or waits, before the next one starts.
	runInOrder := func(names ...string) {
		t.Helper()
		var nodes []*testNode
		for _, name := range names {
			node := name + "@127.0.0.1"
			n := startNode(t, parts{}, slices.Concat(common, []string{"-node", node, "-http", free(t)})...)
			nodes = append(nodes, n)
			eventually(t, func() error {
				if strings.Contains(n.log.String(), "waiting for a node whose database") {
					return nil
				}
				_, err := os.Stat(filepath.Join(data, node, "log"))
				return err
			})
		}
		for _, n := range nodes {
			n.ready()
		}
		for _, n := range nodes {
			items++
			got, err := banyan.Call(n.Node.Context(t.Context()), n.carts.Of("ann"), addItem{1}, banyan.Timeout(time.Minute))
			if got != items || strings.Contains(n.log.String(), "unused databases") {
				t.Fatalf("%v: got %d, %v, want %d; the log is %s", names, got, err, items, n.log.String())
			}
		}
		stopped := make(chan error)
		for _, n := range nodes {
			go func() { stopped <- n.stop() }()
		}
		for range nodes {
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		}
	}
	runInOrder("c", "b", "a")
	runInOrder("d", "b", "a", "c")
	if err := os.RemoveAll(filepath.Join(data, "a@127.0.0.1")); err != nil {
		t.Fatal(err)
	}
	runInOrder("a", "d", "c", "b")

	err := Run(t.Context(), "shop", append(common, "-node", "e@127.0.0.1", "-nodes", "e@127.0.0.1"))
	if !strings.Contains(fmt.Sprint(err), "start with -node a@127.0.0.1") {
		t.Errorf("a renamed node: got %v", err)
	}
}

func TestSwappedVolumesAreRefused(t *testing.T) {
	t.Parallel()
	common := alone(t, "-nodes", "a@127.0.0.1,b@127.0.0.1")
	startNode(t, parts{}, slices.Concat(common, []string{"-node", "b@127.0.0.1", "-data", volumeWith(t, "a@127.0.0.1"), "-http", free(t)})...)
	c := configOf(t, slices.Concat(common, []string{"-node", "a@127.0.0.1", "-data", volumeWith(t, "b@127.0.0.1")})...)
	node, err := new(parts).startNode(c, &clusterhook.Directory{})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(c.awaitOwners(t.Context(), node, time.Second), node.Stop(t.Context()))
	if !strings.Contains(fmt.Sprint(err), "start with -node b@127.0.0.1") {
		t.Errorf("got %v", err)
	}
}
