// SPDX-License-Identifier: Apache-2.0

//go:build linux

package postgres_test

import (
	"os"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/ordersoak"
	"github.com/banyan-go/banyan/service"
)

func TestMain(m *testing.M) {
	if ordersoak.IsNode() {
		service.Main("orders", append(ordersoak.Parts, postgres.Backend())...)
		return
	}
	os.Exit(m.Run())
}

func TestOrderSoak(t *testing.T) {
	needs.Nightly(t)
	if !ordersoak.Isolate(t) {
		return
	}
	server := pgtest.New(t, "fsync=on")
	ordersoak.Run(t, "BANYAN_POSTGRES="+server.URL)
	if used, err := server.Query("select sum(n_tup_ins) > 0 from pg_stat_user_tables"); err != nil || used != "t" {
		t.Errorf("the nodes did not write to PostgreSQL: %q, %v", used, err)
	}
}
