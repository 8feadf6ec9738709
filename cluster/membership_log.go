// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
)

// tell logs what an operator should know of a change. more are the events that follow from the same cause. With mu
// held.
func (c *Cluster) tell(e Event, more []Event) {
	m := e.Member
	info := func(text string) { c.log.Info(text, "member", string(m.Name)) }
	switch {
	case e.Kind == Joined && c.joined:
		c.tellNewcomer(m.Name)
	case e.Kind == StateChanged && m.State == Left:
		info("member left the cluster")
	case e.Kind == StateChanged && m.State == Down && len(more) == 0: // and no successor takes its place
		info("member declared down")
	case e.Kind == StateChanged && m.State == Draining:
		info("member is draining")
	case e.Kind == StateChanged && m.State == Up && e.Was.State == Draining:
		info("member is back in service")
	case e.Kind == ReachChanged && !m.State.Over(): // of those that are over nobody is missed
		c.tellReach(e)
	default:
		c.log.Debug("cluster: "+e.Kind.String(), "member", string(m.Name), "state", m.State.String())
	}
}

// reachTexts say what each grade is.
var reachTexts = [...]string{
	Reachable:   "member is reachable",
	Indirect:    "no direct connection to member, relaying through another node",
	Suspect:     "member is suspect: its connection is lost or silent",
	Unreachable: "member is unreachable from all nodes",
	Departed:    "member has departed",
}

func (c *Cluster) tellReach(e Event) {
	level := slog.LevelWarn
	if e.Member.Reach == Reachable {
		level = slog.LevelInfo
	}
	c.log.Log(c.ctx, level, reachTexts[e.Member.Reach], "member", string(e.Member.Name), "was", e.Was.Reach.String())
}

// tellLoopback warns if one of two members advertises loopback and the other does not. They get together, since a join
// needs only one direction. Then they lose each other again and again, unless they share a machine. With mu held.
func (c *Cluster) tellLoopback(m Member) {
	me, ok := c.core.member(c.me.name)
	if !ok || isLoopback(me.Addr) == isLoopback(m.Addr) {
		return
	}
	if isLoopback(me.Addr) {
		m = me
	}
	if times, say := c.loopbacks.Count("", time.Now()); times == 1 || say && times > 5 {
		c.log.Warn("member advertises a loopback address that other machines cannot reach: set its Listen or Advertise",
			"member", string(m.Name), "addr", m.Addr)
	}
}

func isLoopback(addr string) bool {
	a, err := netip.ParseAddrPort(addr)
	return err == nil && a.Addr().IsLoopback()
}

// together is how long newcomers are collected: when a cluster starts they are one line, not a thousand.
const together = time.Second

// tellNewcomer logs that a node has joined, with all who do so in the same second. With mu held.
func (c *Cluster) tellNewcomer(name banyan.Atom) {
	c.newcomers = append(c.newcomers, name)
	if len(c.newcomers) > 1 || c.ctx.Err() != nil {
		return
	}
	c.run(func() {
		c.sleep(together, nil)
		c.mu.Lock()
		list := c.newcomers
		c.newcomers = nil
		c.mu.Unlock()
		c.log.Info("members joined", "members", some(list))
	})
}

// tellStart logs who is there when this node is Up.
func (c *Cluster) tellStart() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var others []banyan.Atom
	for name, l := range c.core.names {
		if m, ok := l.member(); ok && name != c.me.name && m.Reach != Unreachable && !m.State.Over() {
			others = append(others, name)
		}
	}
	if len(others) > 0 { // that it is alone was told already
		c.log.Info("node joined the cluster", "cluster", c.cfg.Cluster, "others", some(others))
	}
}

// patientTime is how long a start waits for others without a word.
const patientTime = 2 * time.Second

// tellWait logs whom a start waits for, unless done is called soon.
func (c *Cluster) tellWait() (done func() bool) {
	return time.AfterFunc(patientTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		var addrs []string
		for addr := range c.known.of {
			addrs = append(addrs, addr)
		}
		text := "waiting for other nodes of the cluster: none has answered"
		if len(addrs) == 0 {
			text = "waiting for other nodes of the cluster: discovery has found none"
		}
		c.log.Info(text, "addresses", some(addrs), "at_most", c.cfg.JoinTime)
	}).Stop
}

// some are names for a line of a log: a few, and how many more there are.
func some[T ~string](list []T) string {
	slices.Sort(list)
	list = slices.Compact(list) // one may have joined twice
	var b strings.Builder
	for i, name := range list {
		if i == maxNamed {
			fmt.Fprintf(&b, " and %d more", len(list)-i)
			break
		}
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(string(name))
	}
	return b.String()
}
