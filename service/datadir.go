// SPDX-License-Identifier: Apache-2.0

package service

import (
	"log/slog"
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

// warnOfOtherData warns if -data has a database that this node will not use although it was probably meant to: the
// node was renamed, or got the volume of another one.
func (c *config) warnOfOtherData(log *slog.Logger) (warned bool) {
	if hasDatabase(c.data) && strings.Contains(filepath.Base(c.data), "@") {
		warned = true
		log.Warn("data directory is that of one node, and is not used", "dir", c.data, "using", c.dataDir(),
			"remedy", "stop this node and set -data to "+filepath.Dir(filepath.Clean(c.data)))
	}
	entries, _ := os.ReadDir(c.data) // opening the database reports what is wrong with it
	for _, e := range entries {
		owner := e.Name()
		if owner == c.node || !strings.Contains(owner, "@") || !hasDatabase(filepath.Join(c.data, owner)) {
			continue
		}
		// Nodes of one machine may share -data.
		member := slices.Contains(c.members(), banyan.Atom(owner))
		neighbor := hostOf(owner) == hostOf(c.node) || listen.Loopback(hostOf(owner)) && listen.Loopback(hostOf(c.node))
		if neighbor && (member || c.nodes != "" && hasDatabase(c.dataDir())) {
			continue
		}
		warned = true
		log.Warn("data directory belongs to another node name, and is not used", "dir", filepath.Join(c.data, owner),
			"owner", owner, "using", c.dataDir(), "remedy", "to use that data, stop this node and start it with -node "+owner+
				"; to rename a node, restore a backup; if the data is obsolete, delete the directory "+
				"(on Kubernetes, replace the pod's volume claim)")
	}
	return warned
}
