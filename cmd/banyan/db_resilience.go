// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// dbCatchUp is a replica that is far behind, in JSON.
type dbCatchUp struct {
	Group    uint64 `json:"group"`
	From     string `json:"from"`
	Snapshot bool   `json:"snapshot"`
	Bytes    uint64 `json:"bytes"`
	Size     uint64 `json:"estimated_size"`
	Entries  uint64 `json:"entries_behind"`
}

// addResilience completes a node with what the leaders of all groups have said.
func (n *dbNode) addResilience(r ops.Resilience) {
	name := banyan.Atom(n.Name)
	n.Tolerates = &r.Tolerates
	if n.State == "gone" { // its name may be in use again
		return
	}
	if r.Tolerates >= 0 { // otherwise some groups have no leader to ask
		n.Leads, n.Votes, n.Learns = r.Leads[name], r.Votes[name], r.Learns[name]
	}
	n.Stopped = slices.Contains(r.Stopped, name)
	for zone, nodes := range r.Zones {
		if slices.Contains(nodes, name) {
			n.Zone = zone
		}
	}
	for _, c := range r.CatchUps {
		if c.To == name {
			n.CatchUps = append(n.CatchUps, dbCatchUp{c.Group, string(c.From), c.Snapshot, c.Bytes, c.Size, c.Entries})
		}
	}
}

// printResilience writes the lines below the table of nodes.
func printResilience(out io.Writer, r ops.Resilience, nodes []dbNode) {
	switch r.Tolerates {
	case -1:
		fmt.Fprintln(out, "\nAt least one group has no quorum. The votes above are the last that this node knows, and may be outdated.")
	case 0:
		fmt.Fprintln(out, "\nThe cluster can take no more node failures.")
		members := slices.DeleteFunc(slices.Clone(nodes), func(n dbNode) bool { return n.State == "gone" })
		if len(members) >= 3 && !slices.ContainsFunc(members, func(n dbNode) bool { return n.State != "up" }) {
			fmt.Fprintln(out, `Nodes with a relayed connection or invalid TLS files do not count: see "banyan alarms".`)
		}
	case 1:
		fmt.Fprintln(out, "\nThe cluster can take 1 more node failure.")
	default:
		fmt.Fprintf(out, "\nThe cluster can take %d more node failures.\n", r.Tolerates)
	}
	if len(r.CriticalZones) > 0 {
		fmt.Fprintf(out, "It would not survive the loss of zone %s.\n", printable(strings.Join(r.CriticalZones, " or ")))
	} else if len(r.Zones) > 0 {
		fmt.Fprintln(out, "It would survive the loss of any one zone.")
	}
	for _, n := range nodes {
		if n.Stopped && n.State != "up" && n.State != "leaving" {
			fmt.Fprintf(out, "%[1]s was stopped gracefully. If it is not coming back, run \"banyan db remove %[1]s\".\n", printable(n.Name))
		}
		waiting := 0
		for _, c := range n.CatchUps {
			switch {
			case !c.Snapshot:
				fmt.Fprintf(out, "%s is %d entries behind in group %d.\n", printable(n.Name), c.Entries, c.Group)
			case c.Bytes == 0:
				waiting++
			default:
				fmt.Fprintf(out, "%s is receiving group %d from %s: %.1f of at least %.1f MB.\n",
					printable(n.Name), c.Group, printable(c.From), float64(c.Bytes)/1e6, float64(c.Size)/1e6)
			}
		}
		if waiting > 0 {
			fmt.Fprintf(out, "%s is waiting for snapshots of %d groups.\n", printable(n.Name), waiting)
		}
	}
}
