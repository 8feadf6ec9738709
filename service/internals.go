// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/internal/gateway"
	"github.com/banyan-go/banyan/sysmon"
)

var (
	nodeHooks  = friend.Of[banyan.Node]()
	dbHooks    = friend.Of[db.DB]()
	placeHooks = friend.Of[place.Placer]()
)

// internals is what the other packages of this module may use: see package friend. Service grants it.
type internals struct{}

type grant = friend.Grant[internals]

// WithDriver is the option of an external database.
func (internals) WithDriver(d external.Driver) Option {
	return option(func(p *parts) { p.driver = &d })
}

// Bundle joins a middleware for the program's routes and options into one option.
func (internals) Bundle(middleware func(*Service, http.Handler) http.Handler, options ...Option) Option {
	return option(func(p *parts) {
		p.middleware = middleware
		for _, o := range options {
			o.apply(p)
		}
	})
}

// Watch raises the alarms of Run for a service that package servicetest has started, until ctx is done.
func (internals) Watch(ctx context.Context, s *Service, m *sysmon.Monitor) {
	s.stats.Shed = &s.admission.Refused
	s.alarms.Start(s.Node, m, &s.stats, s.ready.Load)
	s.alarms.WatchDatabase(s.Cluster, s.DB)
	s.alarms.WatchProcesses(s.Placer)
	gateway.WatchWorkers(s.Node, m)
	s.keepWatch(ctx)
}

// StartScope starts the default scope of pg for package servicetest, as Run does.
func (internals) StartScope(node *banyan.Node) error { return startScope(node, pg.Default) }

type parsedParts = servicehook.Parts[*Service, place.Placed, banyan.Option]

// Parse parses the arguments of Main for package servicetest.
func (internals) Parse(list []any) (parsedParts, error) {
	var p parts
	err := p.add(list)
	var provided []dependencyKey
	for _, s := range p.setups {
		if s.provides != nil {
			provided = append(provided, s.provides)
		}
	}
	return parsedParts{Placed: p.placed, NodeOptions: p.node, Provided: provided, New: p.newTestInstance}, err
}
