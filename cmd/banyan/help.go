// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// helpGroups are the headings of "banyan help", in order. Other commands appear under "Additional Commands".
var helpGroups = []struct {
	id, title string
	commands  []string
}{
	{"start", "Getting started:", []string{"demo", "new"}},
	{"cluster", "Cluster:", []string{"call", "links", "node", "ping"}},
	{"data", "Entities and data:", []string{"backup", "db", "dead", "entity", "job", "place", "table", "workflow"}},
	{"processes", "Processes:", []string{"groups", "names", "pools", "proc", "ps", "rosters", "routers", "tree"}},
	{"monitoring", "Monitoring and debugging:", []string{"alarms", "audit", "events", "health", "logs", "observer", "top", "trace"}},
}

// helpExamples are the examples of commands that do not set their own, by command path.
var helpExamples = map[string]string{
	"banyan": `  banyan new shop                      # create a service
  export BANYAN_NODE=shop@127.0.0.1    # the node to connect to; or use --node
  banyan node ls                       # list the cluster members
  banyan top                           # watch the busiest processes
  banyan entity state cart/ann         # print the stored state of an entity
  banyan db backup shop.backup         # back up the database`,
	"banyan alarms":       "  banyan alarms --node a@127.0.0.1",
	"banyan demo":         "  banyan demo\n  banyan demo --script failover",
	"banyan node drain":   "  banyan node drain b@127.0.0.1 --node a@127.0.0.1",
	"banyan node forget":  "  banyan node forget b@127.0.0.1 --node a@127.0.0.1",
	"banyan node info":    "  banyan node info b@127.0.0.1 --node a@127.0.0.1",
	"banyan node undrain": "  banyan node undrain b@127.0.0.1 --node a@127.0.0.1",
	"banyan ping":         "  banyan ping a@127.0.0.1 b@127.0.0.1",
	"banyan proc": `  banyan proc info mailer --node a@127.0.0.1
  banyan proc stack mailer --on b@127.0.0.1 --node a@127.0.0.1`,
	"banyan top": "  banyan top --node a@127.0.0.1",
}

// organizeHelp groups the subcommands of root under headings, and adds the examples.
func organizeHelp(root *cobra.Command) {
	for _, g := range helpGroups {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range root.Commands() {
			if slices.Contains(g.commands, c.Name()) {
				c.GroupID = g.id
			}
		}
	}
	addExamples(root)
}

func addExamples(c *cobra.Command) {
	if c.Example == "" {
		c.Example = helpExamples[c.CommandPath()]
	}
	for _, sub := range c.Commands() {
		addExamples(sub)
	}
}
