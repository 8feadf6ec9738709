// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/listen"
	"github.com/banyan-go/banyan/internal/logqueue"
)

func hostOf(node string) string {
	_, host, _ := strings.Cut(node, "@")
	return host
}

func (c *config) transport(directory *clusterhook.Directory) *dist.Transport {
	host := listen.Host(c.node)
	mapper := &dist.EPMD{Port: c.epmd, Listen: host}
	useMapper := c.port == 0 || c.servesErlang() || c.sources["epmd"] != "" && c.sources["epmd"] != erlangEPMDPort
	t := dist.Config{Visible: c.erlang == erlangVisible, Keep: c.erlangPeers(), RetryMax: 5 * time.Second,
		CookieFile: c.cookieFile, OtherCookieFile: c.otherCookieFile, CookieGroup: c.cookieGroup,
		Listen: net.JoinHostPort(host, strconv.Itoa(c.port)),
		Names:  names{directory, mapper, useMapper, hostOf(c.node)}}
	if c.tls != "" {
		t.TLS = &dist.TLS{OptFile: c.tls}
	}
	return dist.New(t)
}

// names finds the nodes that have a fixed port by gossip, and the others by their port mapper.
type names struct {
	directory *clusterhook.Directory
	mapper    dist.Names
	useMapper bool // this node registers with its port mapper, and expects strangers to do so
	ownHost   string
}

func (n names) Register(ctx context.Context, name string, port uint16, hidden bool) (uint32, func(), error) {
	if n.useMapper {
		return n.mapper.Register(ctx, name, port, hidden)
	}
	return dist.FixedPort(port).Register(ctx, name, port, hidden)
}

func (n names) Lookup(ctx context.Context, host, name string) (string, error) {
	switch e, known := n.directory.Lookup(name + "@" + host); {
	case e.Port != 0 && listen.Loopback(host):
		return dist.FixedPort(e.Port).Lookup(ctx, host, name)
	case e.Port != 0: // gossip knows the address of a new pod before DNS does
		return dist.FixedPort(e.Port).Lookup(ctx, cmp.Or(e.IP, host), name)
	case known || n.useMapper:
		return n.mapper.Lookup(ctx, host, name)
	case host == n.ownHost:
		return "", fmt.Errorf("the port of %s@%s is unknown until it joins the cluster", name, host)
	}
	return dist.FixedPort(n.directory.Port).Lookup(ctx, host, name)
}

func (c *config) membership(service string) cluster.Config {
	m := cluster.Config{Cluster: service, Listen: c.gossip, Advertise: c.advertise, Zone: c.zone, Roles: commaList(c.roles),
		Version: cmp.Or(c.version, build())}
	if m.Listen == "" && !listen.Loopback(hostOf(c.node)) {
		m.Listen = net.JoinHostPort(listen.Host(c.node), listen.GossipPort)
	}
	if c.meet != "" {
		m.Discovery = append(m.Discovery, discover.Dir(c.meet))
	}
	if seeds := c.seeds(); len(seeds) > 0 {
		m.Discovery = append(m.Discovery, discover.Static(seeds...))
	}
	return m
}

// seeds returns the gossip addresses of the nodes in -nodes. The database adds those of its members when it is open.
func (c *config) seeds() (list []string) {
	for _, n := range c.members() {
		list = append(list, c.seedsOf(string(n))...)
	}
	return list
}

// seedsOf returns where the gossip of another node may listen: at the default port, and at this node's own.
func (c *config) seedsOf(node string) (list []string) {
	if node == c.node {
		return nil
	}
	_, ownPort, _ := net.SplitHostPort(c.gossip)
	host := hostOf(node)
	if !listen.Loopback(host) {
		list = append(list, net.JoinHostPort(host, listen.GossipPort))
	}
	if ownPort != "" && ownPort != "0" && host != hostOf(c.node) && (ownPort != listen.GossipPort || listen.Loopback(host)) {
		list = append(list, net.JoinHostPort(host, ownPort))
	}
	return list
}

// dnsTime is how long a node waits for its own DNS record. Resolvers commonly cache a missing name for 30 seconds.
const dnsTime = time.Minute

// join starts membership. It waits for the DNS record of this node if gossip needs it.
func (s *Service) join(ctx context.Context, m cluster.Config) (err error) {
	for began, first := time.Now(), true; ; first = false {
		s.Cluster, err = cluster.Start(ctx, s.Node, m)
		var listen *net.OpError
		var lookup *net.DNSError
		switch {
		case errors.Is(err, cluster.ErrSecret):
			return fmt.Errorf("all nodes of a cluster need the same cookie: set -cookie-file: %w", err)
		case errors.As(err, &listen) && listen.Op == "listen":
			return inUse(err, "gossip")
		case !errors.As(err, &lookup):
			return err
		case time.Since(began) > dnsTime:
			return fmt.Errorf("resolve this node's address: %w: correct -node, or set -advertise to its IP address", lookup)
		case first:
			logqueue.Of(s.Node).Warn("own name is not in DNS, waiting", "name", lookup.Name, "timeout", dnsTime,
				"remedy", "set -advertise to this node's IP address")
		}
		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}
