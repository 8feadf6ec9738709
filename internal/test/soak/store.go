// SPDX-License-Identifier: Apache-2.0

//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

var sqlStores = []string{"postgres", "pgbouncer", "cockroach"}

// store is the database servers. The embedded database has none.
type store struct {
	ports            []int
	primary, standby *sqlserver.Postgres
	cockroach        *sqlserver.Cockroach

	restarts int
	undo     func() error // of the current fault, or nil
}

func (s *store) startServers(site *sqlserver.Site, kind string) (err error) {
	switch kind {
	case "cockroach":
		s.cockroach, err = site.Cockroach()
		if err == nil {
			s.ports = s.cockroach.Ports[:]
		}
	case "pgbouncer":
		s.primary, err = site.Postgres()
		if err == nil {
			s.ports = make([]int, 1)
			s.ports[0], err = s.primary.Bouncer()
		}
	case "postgres":
		s.primary, err = site.Postgres("synchronous_standby_names=*", "max_connections=200",
			"wal_retrieve_retry_interval=100ms")
		if err == nil {
			s.standby, err = s.primary.Standby()
			s.ports = []int{s.primary.Port, s.standby.Port}
		}
	}
	return err
}

// losePackets cuts one node off from the database. The others lose a fifth of their packets.
func (s *store) losePackets(node int) error { return firewall.LosePackets(node, s.ports) }

// restartPrimary alternates between a crash and a shutdown.
func (s *store) restartPrimary(int) error {
	s.restarts++
	if s.restarts%2 == 0 {
		s.primary.Stop()
	} else {
		s.primary.Crash()
	}
	s.undo = s.primary.Start
	return nil
}

// promote crashes the primary, which then follows its former standby.
func (s *store) promote(int) error {
	s.primary.Crash()
	s.primary, s.standby = s.standby, s.primary
	if err := s.primary.Promote(); err != nil {
		return err
	}
	return s.standby.Follow(s.primary)
}

func (s *store) killCockroach(victim int) error {
	victim %= len(s.ports)
	s.cockroach.Kill(victim)
	s.undo = func() error { return s.cockroach.Start(victim) }
	return nil
}

func (s *store) startStoppedServer() error {
	undo := s.undo
	s.undo = nil
	if undo == nil {
		return nil
	}
	return undo()
}

// reportIdle logs what idle nodes cost PostgreSQL. A request is one transaction.
func (s *store) reportIdle(ctx context.Context, nodes int) error {
	const period = 20 * time.Second
	number := func(sql string) (float64, error) {
		out, err := s.primary.Query(sql)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", sql, err)
		}
		return strconv.ParseFloat(out, 64)
	}
	const requests = "SELECT xact_commit + xact_rollback FROM pg_stat_database WHERE datname = 'postgres'"
	Sleep(ctx, 45*time.Second) // until the connections of the start have been closed
	before, err1 := number(requests)
	Sleep(ctx, period)
	after, err2 := number(requests)
	connections, err3 := number("SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'banyan_%'")
	log.Printf("idle nodes=%d requests_per_second=%.1f connections_per_node=%.1f",
		nodes, (after-before)/period.Seconds(), connections/float64(nodes))
	return errors.Join(err1, err2, err3)
}

// checkUsed detects nodes that have ignored PostgreSQL. It reads sizes, because a crash resets the statistics.
func (s *store) checkUsed() error {
	if s.primary == nil {
		return nil
	}
	used, err := s.primary.Query("SELECT sum(pg_relation_size(relid)) > 0 FROM pg_stat_user_tables")
	if err == nil && used != "t" {
		return errors.New("the nodes did not write to PostgreSQL")
	}
	return err
}
