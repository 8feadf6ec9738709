// SPDX-License-Identifier: Apache-2.0

package postgres

import (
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
