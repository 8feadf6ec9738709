// SPDX-License-Identifier: Apache-2.0

package replicahealth

import (
	"time"

	"github.com/banyan-go/banyan/internal/clusterhook"
)

// maxSilence is the time without a message after which a node no longer counts as alive.
const maxSilence = 3 * time.Second

// Node is a node of the database, as the reporting node sees it.
type Node struct {
	Name   string
	State  string
	Silent time.Duration
	Self   bool // it is the reporting node
}

// Voters counts the voters that are alive, and those of them that are at risk: the reporting node, whose connections
// are own, reaches them only through a relay, or could not reconnect.
func Voters(voters []uint64, nodes map[uint64]Node, own clusterhook.Connections) (alive, atRisk int) {
	for _, number := range voters {
		n := nodes[number]
		if n.State != "up" || n.Silent >= maxSilence {
			continue
		}
		alive++
		if own.Relayed[n.Name] != "" || n.Self && own.TLSProblem != "" {
			atRisk++
		}
	}
	return alive, atRisk
}

// Behind returns the number of committed entries that a replica has not applied. It is 0 while the replica installs its
// first snapshot, because the log of a table in memory begins at a high index.
func Behind(applied, commit uint64) uint64 {
	if applied == 0 {
		return 0
	}
	return commit - min(applied, commit)
}
