// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/listen"
)

// dataDir is the directory of this node's part of the database.
func (c *config) dataDir() string { return filepath.Join(c.data, c.node) }

func hasDatabase(dir string) bool {
	info, err := os.Stat(filepath.Join(dir, "log"))
	return err == nil && info.IsDir()
}

// checkOtherData fails if this node could create an empty database although -data has one: the node was renamed, or
// got the volume of another one. Otherwise it returns the databases in -data that no node seems to use.
func (c *config) checkOtherData() (unused []string, err error) {
	if c.postgres != "" {
		return nil, nil
	}
	isNew := !hasDatabase(c.dataDir())
	if hasDatabase(c.data) && strings.Contains(filepath.Base(c.data), "@") {
		if isNew {
			return nil, fmt.Errorf("-data %s is the directory of one node, and this node would start without its data: "+
				"set -data to %s", c.data, filepath.Dir(filepath.Clean(c.data)))
		}
		unused = append(unused, c.data)
	}
	others := c.otherOwners()
	// Nodes of one machine may share -data. Those that have joined later are not in -nodes.
	shared := slices.ContainsFunc(others, func(owner string) bool { return c.isNeighbor(owner) && c.isFounder(owner) })
	for _, owner := range others {
		switch {
		case c.isNeighbor(owner) && (shared || c.nodes != "" && !isNew):
		case isNew && c.isFounder(c.node) && !shared:
			return nil, fmt.Errorf("-data %s has the database of %s, but none of this node, %s: to use that data, "+
				"start with -node %[2]s; to start without it, set another -data, or move %[4]s elsewhere "+
				"(on Kubernetes, replace the pod's volume claim); if both nodes use this volume, give this one a "+
				"subdirectory as -data; to rename a node, restore a backup into an empty -data",
				c.data, owner, c.node, filepath.Join(c.data, owner))
		default: // this node has its own data, or gets it from the cluster
			unused = append(unused, filepath.Join(c.data, owner))
		}
	}
	return unused, nil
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

func (c *config) isNeighbor(node string) bool {
	return hostOf(node) == hostOf(c.node) || listen.Loopback(hostOf(node)) && listen.Loopback(hostOf(c.node))
}
