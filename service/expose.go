// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// Expose makes declarations available to Erlang and Elixir nodes when the service runs with -erlang. See
// docs/elixir.md. For each kind of declaration, clients can do the following:
//
//	a kind of place.Entities    peek and watch its states
//	a place.IndexBy             page through the states that it lists
//	a place.Log                 page through it, and follow it
//	a place.Jobs                enqueue and cancel jobs
//	a workflow.Define           start, cancel and await runs
//	a workflow.Signal           send it to the runs of any exposed workflow
//
// Kinds, job types and workflows need not be passed to [Main] as well. Calls and casts need no Expose: they reach every
// kind and singleton, with the messages that are registered for it.
func Expose(declarations ...any) Option {
	return option(func(p *parts) { p.exposing = append(p.exposing, declarations...) })
}

// expose finds the operations of what Expose was given.
func (p *parts) expose() error {
	p.exposed = map[exposed.ID]exposed.Operation{}
	var placed []place.Placed
	for _, d := range p.exposing {
		operations, err := operationsOf(d)
		if err != nil {
			return fmt.Errorf("service.Expose of a %T: %w", d, err)
		}
		for _, o := range operations {
			p.exposed[o.ID] = o
		}
		if x, ok := d.(place.Placed); ok {
			placed = append(placed, x)
		}
	}
	if len(placed) > 0 { // a bundle may repeat what Main was given
		p.placed = append(p.placed, place.Bundle(placed...))
	}
	return nil
}

func operationsOf(declaration any) ([]exposed.Operation, error) {
	operations, err := placeHooks.Operations(declaration)
	if err != nil {
		return nil, err
	}
	if operations == nil {
		operations = friend.Of[workflow.Option]().Operations(declaration)
	}
	if operations == nil {
		return nil, errors.New("want a kind, an index of place.IndexBy, a log, a job type, a workflow or a signal")
	}
	for _, o := range operations {
		if err := errors.Join(allowAsTerm(o.In), allowAsTerm(o.Out)); err != nil {
			return nil, err
		}
	}
	return operations, nil
}

// allowAsTerm lets a type, which may be nil, travel without a registration.
func allowAsTerm(t reflect.Type) error {
	if t == nil {
		return nil
	}
	typereg.Imply(t)
	if err := etf.Check(t); err != nil {
		return fmt.Errorf("it has no form as an Erlang term: exclude the field with the tag `etf:\"-\"`: %w", err)
	}
	return nil
}
