// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

var (
	cockroach = flag.Bool("cockroach", false, "run the conformance suite on three nodes of the cockroach in PATH")
	prefixes  atomic.Int64
	check     = conformance.Check
)

// fresh gives each cluster tables of its own.
func fresh(url string) conformance.Backend {
	return conformance.Backend{Option: Backend(), Args: func() []string {
		return []string{"-postgres", fmt.Sprintf("%s&banyan_prefix=bank%d", url, prefixes.Add(1))}
	}}
}

// at uses the tables banyan_bank_*.
func at(url string) conformance.Backend {
	return conformance.Backend{Option: Backend(), Args: func() []string { return []string{"-postgres", url} }}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	// Defaults that the backend must not depend on.
	s := pgtest.New(t, "default_transaction_isolation=serializable", "standard_conforming_strings=off", "bytea_output=escape")
	conformance.Run(t, fresh(s.URL))
}

func TestConformanceThroughPgBouncer(t *testing.T) {
	t.Parallel()
	needs.Program(t, "postgresql", sqlserver.Bouncer())
	port, err := pgtest.New(t).Bouncer()
	check(t, err)
	conformance.Run(t, fresh(sqlserver.URL("postgres", port)))
}

func TestConformanceOnCockroachDB(t *testing.T) {
	if !*cockroach {
		t.Skip("it needs -cockroach")
	}
	c, err := sqlserver.ForTest(t).Cockroach()
	check(t, err)
	b := fresh(sqlserver.URL("postgres", c.Ports[:]...))
	t.Run("concurrent migrations", func(t *testing.T) {
		for round := range 120 {
			var ids [3]uint64
			var errs [3]error
			var nodes sync.WaitGroup
			for i := range ids {
				e, err := engine.Open(fmt.Sprint(sqlserver.URL("postgres", c.Ports[:]...), "&banyan_prefix=race", round), "bank")
				check(t, err)
				nodes.Go(func() {
					defer e.Close()
					ids[i], errs[i] = e.Prepare(t.Context())
				})
			}
			nodes.Wait()
			if err := errors.Join(errs[:]...); err != nil || ids[0] != ids[1] || ids[0] != ids[2] {
				t.Fatalf("round %d: the nodes see the databases %v: %v", round, ids, err)
			}
		}
	})
	t.Run("suite", func(t *testing.T) { conformance.Run(t, b) })
	t.Run("in", func(t *testing.T) { conformance.Move(t, conformance.Backend{}, b) })
	t.Run("out", func(t *testing.T) { conformance.Move(t, b, conformance.Backend{}) })
}

func TestMove(t *testing.T) {
	t.Parallel()
	b := fresh(pgtest.New(t).URL)
	t.Run("in", func(t *testing.T) { conformance.Move(t, conformance.Backend{}, b) })
	t.Run("out", func(t *testing.T) { conformance.Move(t, b, conformance.Backend{}) })
}
