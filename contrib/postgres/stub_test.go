// SPDX-License-Identifier: Apache-2.0

package postgres_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type Till struct{ Sales int }

type Sell struct{ Seat string }

func (m Sell) Call(t *Till, self *banyan.Self) (int, error) {
	t.Sales++
	return t.Sales, postgres.Exec(self, "INSERT INTO seats VALUES ($1)", m.Seat)
}

func (m Sell) Cast(t *Till, self *banyan.Self) error {
	_, err := m.Call(t, self)
	return err
}

func init() {
	banyan.RegisterCall[Sell]("%till_sell")
	banyan.RegisterCast[Sell]("%till_sell")
}

func TestExecWithoutServer(t *testing.T) {
	tills := place.Entities("till", func(context.Context, *banyan.Self) (*Till, error) { return &Till{}, nil },
		place.Transactional())
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), tills.Of("a"), Sell{})
		for _, err := range []error{err, postgres.PostTx(c.On(0), nil, tills.Of("a"), Sell{})} {
			if !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "-postgres") {
				t.Errorf("got %v", err)
			}
		}
	}, tills, postgres.Backend())
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), tills.Of("a"), Sell{"taken"})
		if e := postgres.ServerError(err); e == nil || e.Code != "23505" {
			t.Errorf("got %v", err)
		}
		if n, err := banyan.Call(c.On(0), tills.Of("a"), Sell{"free"}); n != 1 || err != nil {
			t.Errorf("got %d, %v", n, err)
		}
	}, tills, postgres.Stub(func(_ string, args []any) error {
		if args[0] == "taken" {
			return &pgconn.PgError{Code: "23505"}
		}
		return nil
	}))
}
