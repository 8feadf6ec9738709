// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	_ "github.com/banyan-go/banyan/contrib/postgres/internal/fit" // checks the version of Banyan
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/seam"
	"github.com/banyan-go/banyan/service"
)

// Backend lets a service keep everything in PostgreSQL, and nothing on its nodes:
//
//	service.Main("shop", carts, service.HTTP(routes), postgres.Backend())
//
// It adds the settings -postgres and -postgres-lease. Without -postgres or BANYAN_POSTGRES, and in package servicetest,
// the service uses the embedded database. docs/postgres.md is the guide.
func Backend() service.Option {
	return seam.Backend(external.Driver{Open: engine.Open})
}

// BackendWith is [Backend] with a function that is called before each new connection, as pgxpool.Config.BeforeConnect
// is. It can set a short-lived token as the Password, a TLSConfig, or a DialFunc and LookupFunc:
//
//	postgres.BackendWith(func(ctx context.Context, c *pgx.ConnConfig) (err error) {
//		c.Password, err = tokens.Get(ctx)
//		return err
//	})
//
// It is called concurrently, and its context ends after ten seconds or when it returns. An error counts as an outage of
// the server. It must not change the database or the schema.
func BackendWith(beforeConnect func(context.Context, *pgx.ConnConfig) error) service.Option {
	open := func(url, service string) (external.Engine, error) {
		return engine.OpenWith(url, service, beforeConnect)
	}
	return seam.Backend(external.Driver{Open: open})
}
