// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Cluster is the nodes of a program that calls service.Main. They listen on loopback and have their own port mapper.
// Changes to the fields of a cluster or node apply from the next start on. Only requests may be concurrent.
type Cluster struct {
	*Group
	Command    Command // each node adds its settings
	Nodes      []*Node
	Seeds      int // how many nodes BANYAN_NODES lists
	EPMDPort   int
	CookieFile string
	Client     *http.Client
	AdminOnly  bool // the program has no routes, so Node.Addr is its -admin address
}

// Node is a member of a cluster. Its name, address and data survive a restart.
type Node struct {
	*Process        // the latest; nil before Start
	Name     string // a@127.0.0.1, b@127.0.0.1 and so on
	Port     int    // for HTTP
	Addr     string // likewise

	cluster *Cluster
}

// NewCluster returns a cluster whose nodes are not started. A group has at most one.
func (g *Group) NewCluster(command Command, nodes int, cookie string) (*Cluster, error) {
	c := &Cluster{Group: g, Command: command, Seeds: nodes, EPMDPort: g.Port(),
		CookieFile: filepath.Join(g.Dir, "cookie"), Client: &http.Client{Timeout: 10 * time.Second}}
	for range nodes {
		c.Add()
	}
	return c, os.WriteFile(c.CookieFile, []byte(cookie), 0o600)
}

// Add adds a node, and does not start it.
func (c *Cluster) Add() {
	name, port := fmt.Sprintf("%c@127.0.0.1", 'a'+len(c.Nodes)), c.Port()
	c.Nodes = append(c.Nodes, &Node{Name: name, Port: port, Addr: fmt.Sprint("127.0.0.1:", port), cluster: c})
}

// Up starts the nodes that are not running, and waits until all are ready.
func (c *Cluster) Up(ctx context.Context) error {
	for _, n := range c.Nodes {
		if !n.Running() {
			if err := n.Start(c.Command); err != nil {
				return err
			}
		}
	}
	return c.Ready(ctx)
}

// Ready waits until all nodes pass their readiness check.
func (c *Cluster) Ready(ctx context.Context) error {
	return c.Await(ctx, "readiness", func(ctx context.Context) error {
		for _, n := range c.Nodes {
			if _, err := Request(ctx, c.Client, "GET", n.URL("/health/ready")); err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
		}
		return nil
	})
}

// Start starts a stopped node with the cluster's command or a variant of it. It inherits no BANYAN_ variables.
func (n *Node) Start(command Command) (err error) {
	c := n.cluster
	command.Name, command.Unset = n.Name, append([]string{"BANYAN_"}, command.Unset...)
	listen := "-http"
	if c.AdminOnly {
		listen = "-admin"
	}
	command.Args = append(slices.Clone(command.Args), "-node", n.Name, listen, n.Addr)
	command = command.WithEnv("BANYAN_EPMD_PORT="+strconv.Itoa(c.EPMDPort), "BANYAN_COOKIE_FILE="+c.CookieFile,
		"BANYAN_MEET="+filepath.Join(c.Dir, "meet"), "BANYAN_DATA="+filepath.Join(c.Dir, "data"))
	var seeds []string
	for _, seed := range c.Nodes[:c.Seeds] {
		seeds = append(seeds, seed.Name)
	}
	if seeds != nil {
		command = command.WithEnv("BANYAN_NODES=" + strings.Join(seeds, ","))
	}
	n.Process, err = c.Start(command)
	return err
}

// URL returns the URL of a path on the node.
func (n *Node) URL(path string) string { return "http://" + n.Addr + path }

// Do sends a request, and decodes a JSON response of any status unless into is nil. It returns the status, or 0 if
// there is no valid response, and errors like Request.
func (n *Node) Do(method, path string, into any) (status int, err error) {
	body, err := Request(context.Background(), n.cluster.Client, method, n.URL(path))
	status = http.StatusOK
	if refusal, ok := errors.AsType[*StatusError](err); ok {
		status = refusal.Status
	} else if err != nil {
		return 0, err
	}
	if into != nil {
		if invalid := json.Unmarshal(body, into); invalid != nil {
			return 0, cmp.Or(err, invalid)
		}
	}
	return status, err
}

// StatusError is a response other than 200.
type StatusError struct {
	Status int
	Body   string
}

// Error returns the status and the body.
func (e *StatusError) Error() string { return fmt.Sprintf("status %d: %s", e.Status, e.Body) }

// Request sends a request without a body, and returns the body of the response, also with a *StatusError.
func Request(ctx context.Context, client *http.Client, method, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %w", method, url, &StatusError{response.StatusCode, strings.TrimSpace(string(body))})
	}
	return body, err
}
