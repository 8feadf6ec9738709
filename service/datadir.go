// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// Nodes may share -data, on one host or several. But a node must not create an empty database next to the one that it
// had under another name. So a node without a database that finds those of others starts only if it is sure to join:
//
//   - It is not in -nodes. Such a node never creates a database.
//   - One of their owners is running, and has a database. It waits for that if one of them is in -nodes.
//
// A node opens its files before it has a database, and so marks them with firstStartFile. File locks would not do: a
// stopped node has none, and some network file systems do not share them.

// firstStartFile exists in a node's directory until that has created or joined a database.
const firstStartFile = "first-start"

const (
	ownerPoll = 200 * time.Millisecond
	// ownerTimeout is how long the owner of a directory may be running without a database. It then uses another volume.
	ownerTimeout = time.Minute
)

// dataDir is the directory of this node's part of the database.
func (c *config) dataDir() string { return filepath.Join(c.data, c.node) }

func hasDatabase(dir string) bool {
	if info, err := os.Stat(filepath.Join(dir, "log")); err != nil || !info.IsDir() {
		return false
	}
	_, err := os.Stat(filepath.Join(dir, firstStartFile)) // after the log, because it is created before that
	return err != nil
}

// markFirstStart creates firstStartFile if the node has no database. Call started once it has one.
func (c *config) markFirstStart() (started func() error, _ error) {
	if hasDatabase(c.dataDir()) {
		return func() error { return nil }, nil
	}
	mark := filepath.Join(c.dataDir(), firstStartFile)
	err := os.MkdirAll(c.dataDir(), 0o700)
	if err == nil {
		err = os.WriteFile(mark, nil, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("-data needs a writable directory: %w", err)
	}
	return func() error { return os.Remove(mark) }, nil
}

// dataIsOfOneNode reports whether -data names the subdirectory of a node.
func (c *config) dataIsOfOneNode() bool {
	return hasDatabase(c.data) && strings.Contains(filepath.Base(c.data), "@")
}

// checkOtherData fails if this node would create an empty database although -data has one: the node was renamed, or
// got the volume of another one. If it returns owners, the node must not open its files before one of them is running.
func (c *config) checkOtherData() (awaited []string, _ error) {
	if c.postgres != "" || hasDatabase(c.dataDir()) {
		return nil, nil
	}
	if c.dataIsOfOneNode() {
		return nil, fmt.Errorf("-data %s is the directory of one node, and this node would start without its data: "+
			"set -data to %s", c.data, filepath.Dir(filepath.Clean(c.data)))
	}
	owners := c.otherOwners()
	switch {
	case len(owners) == 0 || !c.isFounder(c.node):
		return nil, nil
	case slices.ContainsFunc(owners, c.isFounder):
		return owners, nil
	}
	return nil, c.otherDataError(owners[0])
}

func (c *config) otherDataError(owner string) error {
	return fmt.Errorf("-data %s has the database of %s, but none of this node, %s: to use that data, "+
		"start with -node %[2]s; to join that database, set -nodes to %[2]s; to start without it, set another -data, "+
		"or move %[4]s elsewhere (on Kubernetes, replace the pod's volume claim); to rename a node, restore a backup "+
		"into an empty -data", c.data, owner, c.node, filepath.Join(c.data, owner))
}

// awaitOwners returns when this node can open its files without creating a second database in -data. timeout is
// ownerTimeout.
func (c *config) awaitOwners(ctx context.Context, node *banyan.Node, timeout time.Duration) error {
	runningSince := map[string]time.Time{}
	for first := true; ; first = false {
		owners, err := c.checkOtherData()
		if err != nil || len(owners) == 0 {
			return err
		}
		for _, owner := range owners {
			if dbHooks.HasDatabase(ctx, node, banyan.Atom(owner)) {
				return nil
			}
			since, wasRunning := runningSince[owner]
			switch {
			case !slices.Contains(node.Nodes(), banyan.Atom(owner)):
				delete(runningSince, owner)
			case !wasRunning:
				runningSince[owner] = time.Now()
			case time.Since(since) > timeout:
				return errors.Join(fmt.Errorf("%s is running without its database", owner), c.otherDataError(owner))
			}
		}
		if first {
			logqueue.Of(node).Info("waiting for a node whose database is in the data directory", "nodes", owners, "data", c.data)
		}
		if !backoff.Sleep(ctx, ownerPoll) {
			return ctx.Err()
		}
	}
}

// unusedData returns the databases in -data that this node's cluster does not use. members are the nodes of its
// database. A volume that they share may also have the directories of removed nodes, which are not reported.
func (c *config) unusedData(members []banyan.Atom) (dirs []string) {
	if c.dataIsOfOneNode() {
		dirs = append(dirs, c.data)
	}
	owners := c.otherOwners()
	inUse := func(owner string) bool { return c.isFounder(owner) || slices.Contains(members, banyan.Atom(owner)) }
	if slices.ContainsFunc(owners, inUse) {
		return dirs
	}
	for _, owner := range owners {
		dirs = append(dirs, filepath.Join(c.data, owner))
	}
	return dirs
}

// otherOwners returns the names of the other nodes that have a database in -data.
func (c *config) otherOwners() (names []string) {
	entries, _ := os.ReadDir(c.data) // opening the database reports what is wrong with it
	own, _ := os.Stat(c.dataDir())   // a file system may ignore case
	for _, e := range entries {
		dir := filepath.Join(c.data, e.Name())
		info, err := os.Stat(dir)
		if err == nil && !os.SameFile(info, own) && strings.Contains(e.Name(), "@") && hasDatabase(dir) {
			names = append(names, e.Name())
		}
	}
	return names
}

func (c *config) isFounder(node string) bool { return slices.Contains(c.members(), banyan.Atom(node)) }
