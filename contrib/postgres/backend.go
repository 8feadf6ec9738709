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

// Backend returns an option that stores all data of a service in PostgreSQL, so that its nodes need no disks:
//
//	service.Main("shop", carts, service.HTTP(routes), postgres.Backend())
//
// It adds the settings -postgres and -postgres-lease. Without -postgres or BANYAN_POSTGRES, and in package servicetest,
// the service uses the embedded database. docs/postgres.md is the guide.
func Backend() service.Option {
	return seam.Backend(external.Driver{Open: engine.Open})
}

// BackendWith is like [Backend], but calls beforeConnect before each new connection, like pgxpool.Config.BeforeConnect.
// The function can set a short-lived token as the Password, a TLSConfig, or a DialFunc and LookupFunc:
//
//	postgres.BackendWith(func(ctx context.Context, c *pgx.ConnConfig) (err error) {
//		c.Password, err = tokens.Get(ctx)
//		return err
//	})
//
// beforeConnect is called concurrently, and its context is done after ten seconds or when it returns. An error counts
// as an outage of the server. It must not change the database or the schema.
func BackendWith(beforeConnect func(context.Context, *pgx.ConnConfig) error) service.Option {
	open := func(url, service string) (external.Engine, error) {
		return engine.OpenWith(url, service, beforeConnect)
	}
	return seam.Backend(external.Driver{Open: open})
}
