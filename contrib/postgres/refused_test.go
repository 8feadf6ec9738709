// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/service"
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

func TestRefusedCommitIsNotMaybe(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t, "wal_level=logical")
	c := conformance.Start(t, at(s.URL), 2, "-postgres-lease", "2m", "-log-level", "error")
	var before int64
	for node := range c.Nodes { // one of them calls across the network
		conformance.Eventually(t, func() error { // the shard may be moving
			var err error
			before, err = banyan.Call(c.On(node), c.Bank.Accounts.Of("ann"), conformance.Deposit{})
			if err != nil {
				return err
			}
			query(t, s.Postgres, "CREATE PUBLICATION p FOR TABLE banyan_bank_rows WHERE (kind IS NOT NULL)")
			defer query(t, s.Postgres, "DROP PUBLICATION p")
			ctx, cancel := context.WithTimeout(c.On(node), 10*time.Second)
			defer cancel()
			_, err = banyan.Call(ctx, c.Bank.Accounts.Of("ann"), conformance.Deposit{Cents: 1})
			w := httptest.NewRecorder()
			service.Answer(w, nil, err)
			if text := fmt.Sprint(err); !strings.Contains(text, "42P10") || !strings.Contains(text, "not saved") ||
				w.Code != 503 || !strings.Contains(w.Body.String(), `"maybe":false`) {
				return fmt.Errorf("%v: status %d, %s", err, w.Code, w.Body)
			}
			return nil
		})
	}
	deposit(t, c, 0, 5, before+5)
}
