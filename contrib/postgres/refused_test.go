// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
)

func TestNotReadyWhileCommitsAreRefused(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 1, "-postgres-lease", "2m", "-log-level", "error")
	deposit(t, c, 0, 5, 5)
	query(t, s.Postgres, `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''frozen''; END';
		CREATE TRIGGER refuse BEFORE UPDATE ON banyan_bank_rows FOR EACH ROW EXECUTE FUNCTION refuse()`)
	conformance.Eventually(t, func() error {
		ctx, cancel := context.WithTimeout(c.On(0), time.Second)
		defer cancel()
		_, failed := banyan.Call(ctx, c.Bank.Accounts.Of("ann"), conformance.Deposit{Cents: 1})
		ready := fmt.Sprint(c.Nodes[0].Ready(t.Context()))
		if !strings.Contains(ready, "refuses all commits") || !strings.Contains(ready, "frozen") {
			return fmt.Errorf("readiness: %s; call: %v", ready, failed)
		}
		return nil
	})
	query(t, s.Postgres, "DROP TRIGGER refuse ON banyan_bank_rows")
	conformance.Eventually(t, func() error { return c.Nodes[0].Ready(t.Context()) })
}
