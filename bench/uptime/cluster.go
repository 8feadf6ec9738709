// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/harness"
)

// cluster is a monitor and its targets. Its nodes are named a, b, c and so on.
type cluster struct {
	group   *harness.Group
	name    string
	env     []string
	targets *targets
	nodes   []*node
}

type node struct {
	*harness.Process
	dir  string
	port int
}

// startCluster returns when all checks have made a request.
func startCluster(ctx context.Context, group *harness.Group, nodes, checks int, every time.Duration, env ...string) (*cluster, error) {
	c := &cluster{group: group, name: fmt.Sprint("of", nodes)}
	c.env = append(env, "HOME="+group.Dir, "XDG_CACHE_HOME="+group.Dir, fmt.Sprint("ERL_EPMD_PORT=", group.Port()))
	var err error
	c.targets, err = serveTargets(checks, every)
	for i := 0; i < nodes && err == nil; i++ {
		err = c.start(i)
	}
	for i := 0; i < nodes && err == nil; i++ {
		err = c.awaitReady(ctx, i)
	}
	if err == nil {
		err = c.addChecks(ctx)
	}
	if err != nil {
		return nil, err
	}
	added := time.Now()
	return c, group.Await(ctx, "all checks run", func(context.Context) error {
		if n := c.targets.silent(added); n > 0 {
			return fmt.Errorf("%d checks are silent", n)
		}
		return nil
	})
}

// start starts a new node, or one that has stopped.
func (c *cluster) start(i int) (err error) {
	name := string(rune('a' + i))
	if i == len(c.nodes) {
		c.nodes = append(c.nodes, &node{dir: filepath.Join(c.group.Dir, c.name+name), port: c.group.Port()})
	}
	n := c.nodes[i]
	command := harness.Cmd(*program, "-node", name, "-cluster", c.name, "-http", fmt.Sprint("127.0.0.1:", n.port))
	command.Name, command.Dir, command.Env = c.name+name, n.dir, c.env
	command.User = &harness.User{GID: firewall.FirstGroup + i}
	if *logs != "" {
		command.LogFile = filepath.Join(*logs, command.Name+".log")
	}
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return err
	}
	n.Process, err = c.group.Start(command)
	return err
}

func (c *cluster) awaitReady(ctx context.Context, i int) error {
	return c.group.Await(ctx, "the node serves", harness.Listens(c.nodes[i].port))
}

func (c *cluster) addChecks(ctx context.Context) error {
	const writers = 16
	errs := make([]error, writers)
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for id := w; id < len(c.targets.last) && errs[w] == nil; id += writers {
				url := fmt.Sprintf("http://127.0.0.1:%d/checks/%d?ms=%d&url=http://127.0.0.1:%d/%[2]d",
					c.nodes[0].port, id, c.targets.every.Milliseconds(), c.targets.port())
				_, errs[w] = harness.Request(ctx, http.DefaultClient, "PUT", url)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func sleep(ctx context.Context, d time.Duration) error {
	backoff.Sleep(ctx, d)
	return ctx.Err()
}
