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
//
// With a URL, the settings -nodes, -meet, -data, -copies, -no-replicas, -replace-after and -transfer-rate are ignored.
// A node's name must be unique, but may change with every start. The URL takes the parameters and PG* variables of pgx:
//
//	pool_max_conns           6 by default; a node opens up to three more, and one for each of several hosts
//	banyan_prefix            the prefix of the tables; by default banyan_ and the service's name
//	banyan_schema            an existing schema for the tables; required unless it is the first of the search_path
//	default_query_exec_mode  exec turns prepared statements off, which is automatic behind a pooler
//
// The files of passfile, servicefile, sslcert, sslkey and sslrootcert may be replaced while the node runs. A new
// password or root certificate is used once a login with it succeeds, and a new client certificate at once.
//
// Keep the server's max_locks_per_transaction at its default or higher. If synchronous_commit is off or local, the
// node turns it on for its own commits.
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
