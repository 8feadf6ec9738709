// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"cmp"
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/soak"
)

var (
	burstTime     = flag.Duration("burst", time.Minute, "how long an overload lasts")
	clientTimeout = flag.Duration("client-timeout", 10*time.Second, "when a client gives up")
	logDir        = flag.String("logs", "", "a `directory` for the logs of the nodes")
)

type cluster struct {
	*harness.Cluster
	t      *testing.T
	route  string // of the next load
	quotas map[*harness.Node]*harness.Quota
	admin  map[*harness.Node]int // its port
	proxy  string                // if set, the address of all loads
}

// startCluster returns three ready nodes without a CPU limit.
func startCluster(t *testing.T, env ...string) *cluster {
	needs.Nightly(t)
	needs.Root(t)
	c := &cluster{t: t, route: "counters", quotas: map[*harness.Node]*harness.Quota{}, admin: map[*harness.Node]int{}}
	var err error
	command := harness.Self().WithEnv(nodeVariable+"=1", "BANYAN_LOG_FORMAT=text").WithEnv(env...)
	c.Cluster, err = harness.New(t).NewCluster(command, 3, "the-cookie-of-the-pressure-tests")
	harness.Check(t, err)
	for _, n := range c.Nodes {
		c.start(n)
	}
	harness.Check(t, c.Ready(t.Context()))
	return c
}

func (c *cluster) start(n *harness.Node) {
	c.admin[n] = c.Port()
	command := c.Command.WithEnv(fmt.Sprint("BANYAN_ADMIN=127.0.0.1:", c.admin[n]))
	if *logDir != "" {
		command.LogFile = filepath.Join(*logDir, n.Name+".log")
	}
	harness.Check(c.t, n.Start(command))
	quota, err := c.NewQuota(n.Process)
	harness.Check(c.t, err)
	c.quotas[n] = quota
}

// startProxy puts HAProxy in front of the nodes. It opens a new connection for each request.
func (c *cluster) startProxy(clients int) {
	p := harness.Proxy{Program: needs.HAProxy(c.t), Page: "../../../docs/deployment.md", Connections: clients + 100,
		Options: "    option http-server-close\n"}
	for _, n := range c.Nodes {
		p.AdminPorts = append(p.AdminPorts, c.admin[n])
	}
	var err error
	c.proxy, err = c.StartProxy(c.t.Context(), p)
	harness.Check(c.t, err)
}

func (c *cluster) limit(cores float64) {
	for _, q := range c.quotas {
		harness.Check(c.t, q.Limit(cores))
	}
}

// load starts clients that are spread over the nodes.
func (c *cluster) load(clients int, nodes ...*harness.Node) *load {
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, cmp.Or(c.proxy, n.Addr))
	}
	l := startLoad(c.t.Context(), addresses, c.route, clients, *clientTimeout)
	c.t.Cleanup(l.stop)
	return l
}

// measure runs clients on all nodes for a time.
func (c *cluster) measure(clients int, d time.Duration) soak.Result {
	l := c.load(clients, c.Nodes...)
	pass(d)
	l.stop()
	r := l.Between(0, d)
	c.t.Logf("%d clients for %v: %v", clients, d, r)
	return r
}

// metric returns the sum of a node's series with a name.
func (c *cluster) metric(n *harness.Node, name string) (sum float64) {
	text, err := harness.Request(c.t.Context(), c.Client, "GET", fmt.Sprint("http://127.0.0.1:", c.admin[n], "/metrics"))
	harness.Check(c.t, err)
	for _, match := range regexp.MustCompile(`(?m)^`+name+`(?:\{.*\})? (\S+)$`).FindAllSubmatch(text, -1) {
		value, err := strconv.ParseFloat(string(match[1]), 64)
		harness.Check(c.t, err)
		sum += value
	}
	return sum
}

// logged returns the lines in the logs of all nodes that match a regular expression.
func (c *cluster) logged(pattern string) (lines []string) {
	match := regexp.MustCompile(pattern)
	for _, n := range c.Nodes {
		for line := range strings.Lines(n.Log()) {
			if match.MatchString(line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func (c *cluster) expectNotLogged(pattern string) {
	c.t.Helper()
	if lines := c.logged(pattern); len(lines) > 0 {
		c.t.Errorf("%d lines of the logs match %q, such as\n%s", len(lines), pattern, lines[0])
	}
}

// expectIntact fails if a node has lost its lease or logged an error.
func (c *cluster) expectIntact() {
	c.t.Helper()
	c.expectNotLogged("level=ERROR")
	c.expectLeasesKept()
}

func (c *cluster) expectLeasesKept() {
	c.t.Helper()
	c.expectNotLogged("lease expired")
	harness.Check(c.t, c.Crashed())
}
