// SPDX-License-Identifier: Apache-2.0

//go:build linux

package postgres_test

import (
	"os"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres"
	"github.com/banyan-go/banyan/examples/17-orders/orders"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/ordersoak"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
	"github.com/banyan-go/banyan/service"
)

func TestMain(m *testing.M) {
	if ordersoak.IsNode() {
		service.Main("orders", append(orders.Parts, postgres.Backend())...)
		return
	}
	os.Exit(m.Run())
}

func TestOrderSoak(t *testing.T) {
	needs.Nightly(t)
	needs.Program(t, "postgres", sqlserver.Program("initdb"))
	site, err := sqlserver.NewSite()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := site.Close(); err != nil {
			t.Error(err)
		}
	})
	server, err := site.Postgres()
	if err != nil {
		t.Fatal(err)
	}
	ordersoak.Run(t, "BANYAN_POSTGRES="+sqlserver.URL("postgres", server.Port))
	if used, err := server.Query("select sum(n_tup_ins) > 0 from pg_stat_user_tables"); err != nil || used != "t" {
		t.Errorf("the nodes did not write to PostgreSQL: %q, %v", used, err)
	}
}
