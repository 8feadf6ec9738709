// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"net"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// attachDirectory announces the node's fixed port, and lets its transport look up those of other nodes.
func (c *Cluster) attachDirectory() {
	if directory := nodelocal.Get[*clusterhook.Directory](c.node); directory != nil {
		c.me.port = directory.Port
		directory.Attach(c.addressOf, c.found)
	}
}

func (c *Cluster) addressOf(node string) (e clusterhook.Entry, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	instances := c.core.names[banyan.Atom(node)]
	if instances == nil {
		return e, false
	}
	x := instances.first(true)
	if x == nil {
		return e, false
	}
	e.Port = x.port
	if x.alive && !x.timedOut && !instances.ended(x) {
		e.IP, _, _ = net.SplitHostPort(x.addr) // stays empty on an error
	}
	return e, true
}

func (c *Cluster) connections(layer linkLayer) clusterhook.Connections {
	report := clusterhook.Connections{Relayed: map[string]string{}}
	for _, link := range layer.Links() {
		switch {
		case link.Via != "":
			report.Relayed[string(link.Node)] = string(link.Via)
		case link.Beat == 0 || !lapsed(&link):
			report.Direct = append(report.Direct, string(link.Node))
			if m, known := c.Member(link.Node); !known || m.Reach == Unreachable {
				report.NoGossip = append(report.NoGossip, string(link.Node))
			}
		}
	}
	if t, ok := layer.(*dist.Transport); ok {
		if err := friend.Of[dist.Transport]().TLSProblem(t); err != nil {
			report.TLSProblem = err.Error()
		}
		report.Chain, report.Authorities = friend.Of[dist.Transport]().TLSCertificates(t)
	}
	return report
}
