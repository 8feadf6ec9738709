// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"net/http"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// The contrib modules import this module, so it cannot import them. These variables stand in for their packages.
var (
	otel     struct{ Tracing func() service.Option }
	postgres struct{ Backend func() service.Option }
)

func Tracing(carts *place.Kind[*Cart], routes func(*service.Service) http.Handler) {
	service.Main("shop", carts, service.HTTP(routes), otel.Tracing())
}

func Postgres(carts *place.Kind[*Cart], routes func(*service.Service) http.Handler) {
	service.Main("shop", carts, service.HTTP(routes), postgres.Backend())
}
