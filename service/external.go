// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/external"
)

// addDriver adds the settings of postgres.Backend.
func (c *config) addDriver(d *external.Driver) {
	c.driver = d
	c.flags.StringVar(&c.postgres, "postgres", "",
		"the `URL` of a PostgreSQL database that stores everything, in place of -data [BANYAN_POSTGRES]")
	c.flags.DurationVar(&c.lease, "postgres-lease", external.DefaultLease,
		"the longest outage of PostgreSQL that a node rides out; failover takes up to 1.4 times this `time` [BANYAN_POSTGRES_LEASE]")
}

func (c *config) checkDriver() error {
	switch {
	case c.driver == nil:
		return nil
	case c.postgres == "" && c.sources["postgres"] != "": // an unset variable in a template must not select another database
		return fmt.Errorf("%s is empty: give a URL, or leave it out to use the embedded database", c.sources["postgres"])
	case c.lease < time.Second || c.lease > 10*time.Minute:
		return fmt.Errorf("invalid -postgres-lease %v: use 1s to 10m", c.lease)
	case c.postgres == "" && c.sources["postgres-lease"] != "":
		return fmt.Errorf("%s has no effect without -postgres: give a URL, or leave it out to use the embedded database",
			c.sources["postgres-lease"])
	case c.postgres == "":
		return nil
	}
	engine, err := c.driver.Open(c.postgres, c.flags.Name())
	if err != nil {
		return fmt.Errorf("%s: %w", c.sources["postgres"], err)
	}
	engine.Close()
	return nil
}

// startExternal connects to the database, and then joins the nodes that have a lease in it.
func (s *Service) startExternal(ctx context.Context, name string, c *config, n notifier) error {
	engine, err := c.driver.Open(c.postgres, name)
	if err != nil {
		return err
	}
	stats := new(external.Stats)
	s.stats.Server.Store(stats)
	s.waitsFor(engine.Name(), n)
	s.DB, err = dbHooks.StartExternal(ctx, s.Node, external.Options{Engine: engine, Lease: c.lease, Stats: stats})
	if err != nil {
		return err
	}
	stats.Available.Store(new(func() bool { return dbHooks.Unavailable(s.DB) == nil }))
	s.waitsFor("the other nodes", n)
	m := c.membership(name)
	// Nodes on different databases must never share a cluster: each would grant the same places.
	m.Cluster = fmt.Sprintf("%s/%016x", name, dbHooks.Identity(s.DB))
	m.Discovery = []cluster.Discovery{dbHooks.Discovery(s.DB)}
	if err := s.join(ctx, m); err != nil {
		return errors.Join(err, s.DB.Close())
	}
	return nil
}
