// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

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

// storeFaults are the faults that each value of -store adds.
var storeFaults = map[string][]string{
	"embedded":  nil,
	"postgres":  {"replace", "loss", "restart", "promote"},
	"pgbouncer": {"replace", "loss", "restart"},
	"cockroach": {"replace", "loss", "dbkill"},
}

// store is the database servers of the shop.
type store struct {
	site  *sqlserver.Site
	ports []int

	primary, standby *sqlserver.Postgres
	cockroach        *sqlserver.Cockroach

	restarts int
	undo     func() error // of the current fault, or nil
}

func newStore(kind string) (s *store, err error) {
	s = &store{}
	s.site, err = sqlserver.NewSite()
	if err != nil {
		return nil, err
	}
	if kind == "cockroach" {
		s.cockroach, err = s.site.Cockroach()
		if err == nil {
			s.ports = s.cockroach.Ports[:]
		}
	} else if kind == "pgbouncer" {
		s.primary, err = s.site.Postgres()
		if err == nil {
			s.ports = make([]int, 1)
			s.ports[0], err = s.primary.Bouncer()
		}
	} else {
		s.primary, err = s.site.Postgres("synchronous_standby_names=*", "max_connections=200",
			"wal_retrieve_retry_interval=100ms")
		if err == nil {
			s.standby, err = s.primary.Standby()
			if err == nil {
				s.ports = []int{s.primary.Port, s.standby.Port}
			}
		}
	}
	if err != nil {
		return nil, errors.Join(err, s.site.Close())
	}
	return s, nil
}

func (s *store) inject(fault string, victim int) error {
	switch fault {
	case "restart":
		s.restarts++
		if s.restarts%2 == 0 {
			s.primary.Stop()
		} else {
			s.primary.Crash()
		}
		s.undo = s.primary.Start
	case "promote":
		s.primary.Crash()
		s.primary, s.standby = s.standby, s.primary
		if err := s.primary.Promote(); err != nil {
			return err
		}
		return s.standby.Follow(s.primary)
	case "dbkill":
		victim %= len(s.ports)
		s.cockroach.Kill(victim)
		s.undo = func() error { return s.cockroach.Start(victim) }
	case "loss":
		return firewall.LosePackets(victim, s.ports)
	}
	return nil
}

func (s *store) restore() error {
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
	sleep(ctx, 45*time.Second) // until the connections of the start have been closed
	before, err1 := number(requests)
	sleep(ctx, period)
	after, err2 := number(requests)
	connections, err3 := number("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'banyan_tickets'")
	log.Printf("idle nodes=%d requests_per_second=%.1f connections_per_node=%.1f",
		nodes, (after-before)/period.Seconds(), connections/float64(nodes))
	return errors.Join(err1, err2, err3)
}
