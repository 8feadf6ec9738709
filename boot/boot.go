// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot/internal/lifecycle"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/listen"
	"github.com/banyan-go/banyan/internal/setting"
)

// Config configures the node that [Start] starts. Every field has a default.
type Config struct {
	// Name is the node's name, in the form name@host. If the host is omitted it is 127.0.0.1, which only this
	// machine can reach. The default is the name of the program.
	Name string
	// Cluster is the cluster's name, which must be the same on all nodes. The default is the name of the
	// program.
	Cluster string
	// CookieFile is the path of the file with the secret that all nodes share. The default is
	// ~/.erlang.cookie, which is created if necessary.
	CookieFile string
	// Join lists the hosts of other nodes, each with an optional gossip port. One running node is enough.
	Join []string
	// Gossip is the address on which the node listens for membership gossip, and through which other nodes
	// join. The default is port 7946, or any free port if Name has a loopback host.
	Gossip string
	// EPMDPort is the port of the Erlang port mapper. The default is $ERL_EPMD_PORT, or 4369 if that is not
	// set.
	EPMDPort int
	// TLS is the path of a file in the format of Erlang's -ssl_dist_optfile. If it is set, connections between
	// nodes are encrypted. Set it on all nodes or on none. The default is no encryption.
	TLS string
}

// Start starts a node with cluster membership, the default scope of package pg, and a system monitor. It then
// waits up to 5 seconds for connections to the members that it has found; those that fail are retried in the
// background. Nodes that one user runs on one machine find each other without [Config.Join].
// Start fails if the environment has a BANYAN_ variable that no part of Banyan reads.
//
// [cluster.Cluster.Node] returns the node. To shut down gracefully, call [cluster.Cluster.Drain] and then
// [banyan.Node.Stop].
func Start(ctx context.Context, c Config) (*cluster.Cluster, error) { return c.startOn(ctx, 0) }

// startOn is Start with the port for other nodes, or 0 for any.
func (c Config) startOn(ctx context.Context, port int) (*cluster.Cluster, error) {
	name := cmp.Or(c.Name, program())
	if !strings.Contains(name, "@") {
		name += "@127.0.0.1"
	}
	members, err := c.start(ctx, name, port)
	if errors.Is(err, cluster.ErrSecret) {
		err = fmt.Errorf("%w: give all nodes the same cookie in %s", err, cmp.Or(c.CookieFile, "~/.erlang.cookie"))
	}
	if err != nil {
		return nil, fmt.Errorf("boot: start %s: %w", name, err)
	}
	return members, nil
}

func (c Config) start(ctx context.Context, name string, port int) (*cluster.Cluster, error) {
	if err := setting.CheckVariables(os.Environ()); err != nil {
		return nil, fmt.Errorf("%w (package boot takes its own settings from flags or Config)", err)
	}
	host := listen.Host(name)
	membership, err := c.membership(host)
	if err != nil {
		return nil, err
	}
	membership.File = memberFile(membership.Cluster, name)
	epmdPort, err := c.epmdPort()
	if err != nil {
		return nil, err
	}
	connections := dist.Config{
		CookieFile: c.CookieFile,
		Listen:     net.JoinHostPort(host, strconv.Itoa(port)),
		Names:      &dist.EPMD{Port: epmdPort, Listen: host},
	}
	if c.TLS != "" {
		connections.TLS = &dist.TLS{OptFile: c.TLS}
	}
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(connections)))
	if err != nil {
		return nil, err
	}
	return lifecycle.Join(ctx, node, membership)
}

func program() string {
	return strings.TrimSuffix(filepath.Base(os.Args[0]), filepath.Ext(os.Args[0]))
}

func (c Config) epmdPort() (int, error) {
	text := setting.Getenv("ERL_EPMD_PORT")
	if c.EPMDPort != 0 || text == "" {
		return c.EPMDPort, nil
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, fmt.Errorf("invalid ERL_EPMD_PORT %q: use a port number", text)
	}
	return int(port), nil
}

func (c Config) membership(host string) (cluster.Config, error) {
	m := cluster.Config{Cluster: cmp.Or(c.Cluster, program()), Listen: c.Gossip}
	if m.Listen == "" && host == listen.AllInterfaces {
		m.Listen = net.JoinHostPort(host, listen.GossipPort)
	}
	var seeds []string
	for _, seed := range c.Join {
		if _, address, isName := strings.Cut(seed, "@"); isName {
			seed = address
		}
		if _, _, err := net.SplitHostPort(seed); err != nil {
			seed = net.JoinHostPort(seed, listen.GossipPort)
		}
		seeds = append(seeds, seed)
	}
	if len(seeds) > 0 {
		m.Discovery = append(m.Discovery, discover.Static(seeds...))
	}
	dir, err := meetingPlace(m.Cluster)
	switch {
	case err == nil:
		m.Discovery = append(m.Discovery, discover.Dir(dir))
	case len(seeds) == 0 && host != listen.AllInterfaces: // nothing else could find the node
		return m, fmt.Errorf("nodes on one machine meet in the cache directory: set XDG_CACHE_HOME to a writable one: %w", err)
	}
	return m, nil
}

// meetingPlace returns the directory in which the nodes of a cluster on this machine leave their addresses.
func meetingPlace(cluster string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "banyan", "meet", fmt.Sprintf("%x", cluster))
	return dir, os.MkdirAll(dir, 0o700)
}
