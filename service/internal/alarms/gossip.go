// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

const noGossip sysmon.Kind = "gossip is blocked"

// gossipTime is how long a node of the database may be unknown to gossip.
const gossipTime = 10 * time.Second

// watchGossip raises an alarm for nodes that the database hears and gossip does not. They cannot share entities. A
// node that gossip has told of no other is not ready meanwhile.
func (s *Set) watchGossip() {
	var since time.Time
	s.monitor.AddSource(func(now time.Time) []sysmon.Reading {
		d, _ := ops.DBAt("").Replicas(s.node.Context(context.Background())) // other alarms report a failure
		connections, _ := nodelocal.Get[clusterhook.Reporter](s.node).Report()
		var strangers []string
		known := 0
		for _, n := range d.Nodes {
			_, ok := s.cluster.Member(n.Name)
			if ok {
				known++
			}
			lost := slices.Contains(connections.NoGossip, string(n.Name))
			if (!ok || lost) && n.State == "up" && n.Silent < time.Second {
				strangers = append(strangers, string(n.Name))
			}
		}
		if strangers == nil || since.IsZero() {
			since = now
		}
		text, lasting := "gossip does not reach "+strings.Join(strangers, ", "), now.Sub(since) >= gossipTime
		var isolated *error
		if lasting && known == 1 && len(d.Groups) > 0 {
			isolated = new(errors.New(text))
		}
		s.isolated.Store(isolated)
		if !lasting {
			return nil
		}
		return []sysmon.Reading{{Kind: noGossip, On: "cluster", Over: true, Text: text,
			Advice: "Open the port of -gossip for TCP and UDP between all nodes. Nodes on one machine can use -meet."}}
	})
}
