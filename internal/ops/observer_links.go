// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/observerlink"
)

// ObserverLinks returns the links to the observers of the queried node, with their secrets.
func (v View) ObserverLinks(ctx context.Context) ([]observerlink.Link, error) {
	links, err := put[observerLinks](ctx, v, observerLinksQuery{})
	return links.Rows, err
}

type observerLinks struct{ Rows []observerlink.Link }

type observerLinksQuery struct{}

// Call answers.
func (observerLinksQuery) Call(s *inspector, _ *banyan.Self) (observerLinks, error) {
	s.quiet = false
	return observerLinks{observerlink.Of(s.node)}, nil
}

// Audit records who has got a secret, because the observer cannot tell its holders apart.
func (observerLinksQuery) Audit() audit.Action { return audit.Action{Name: "observer link"} }
