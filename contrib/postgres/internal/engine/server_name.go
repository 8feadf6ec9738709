// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// serverName describes the server in errors. Of several hosts it names the one that last accepted a connection, and
// until then all of them.
type serverName struct {
	database string

	mu        sync.Mutex
	hosts     string
	addresses map[string][]string // by configured host: the result of its last lookup
}

// newServerName installs hooks in c.
func newServerName(c *pgconn.Config) *serverName {
	hosts := []string{net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port)))}
	for _, f := range c.Fallbacks {
		hosts = append(hosts, net.JoinHostPort(f.Host, strconv.Itoa(int(f.Port))))
	}
	hosts = slices.Compact(hosts) // sslmode=prefer lists each twice
	n := &serverName{database: cmp.Or(c.Database, c.User), hosts: strings.Join(hosts, ","), addresses: map[string][]string{}}
	if len(hosts) == 1 {
		return n
	}
	lookup := c.LookupFunc
	c.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		addresses, err := lookup(ctx, host)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.addresses[host] = addresses
		return addresses, err
	}
	c.AfterConnect = func(_ context.Context, conn *pgconn.PgConn) error {
		n.connected(conn.Conn().RemoteAddr().String(), hosts)
		return nil
	}
	return n
}

func (n *serverName) connected(address string, configured []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts = address
	ip, port, _ := net.SplitHostPort(address) // a Unix socket keeps its path
	for host, addresses := range n.addresses {
		if name := net.JoinHostPort(host, port); slices.Contains(addresses, ip) && slices.Contains(configured, name) {
			n.hosts = name
		}
	}
}

// isLast reports whether a host is the one that last accepted a connection.
func (n *serverName) isLast(host *pgconn.FallbackConfig) bool {
	address := addressOf(host)
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts == address
}

func (n *serverName) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return fmt.Sprintf("PostgreSQL at %s/%s", n.hosts, n.database)
}
