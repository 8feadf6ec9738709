// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
)

// dependencyKey is the type argument of Provide and Use.
type dependencyKey = reflect.Type

// dependencies maps each *banyan.Node of a service to a *sync.Map from dependencyKey to a pointer to the value.
var dependencies sync.Map

// Provide gives each node a dependency of type T, such as a mail client, which [Use] returns. The node calls f once
// when it starts: after its database is open and before it runs placed processes. Provide and [Before] options run in
// the order of the arguments, so each can use the dependencies of earlier ones. An error from f stops the service.
//
// If the value is an [io.Closer], it is closed at shutdown, after the placed processes have stopped.
//
// A later Provide of the same type replaces an earlier one and takes its position; the earlier function is not called.
// A test substitutes a fake that way. To provide two values of one type, declare a type for each.
func Provide[T any](f func(context.Context, *Service) (T, error)) Option {
	key := reflect.TypeFor[T]()
	step := setup{provides: key, run: func(ctx context.Context, in *instance) error {
		value, err := f(ctx, in.s)
		if err != nil {
			return fmt.Errorf("provide %v: %w", key, err)
		}
		if c, ok := any(value).(io.Closer); ok {
			in.stops = append(in.stops, func() error {
				if err := c.Close(); err != nil {
					return fmt.Errorf("close %v: %w", key, err)
				}
				return nil
			})
		}
		setDependency(in.s.Node, value)
		return nil
	}}
	return option(func(p *parts) {
		if i := slices.IndexFunc(p.setups, func(s setup) bool { return s.provides == key }); i >= 0 {
			p.setups[i] = step
		} else {
			p.setups = append(p.setups, step)
		}
	})
}

// Use returns the dependency of type T on the node of ctx. T must be exactly the type that was given to [Provide], or
// *db.DB, which every service has. ctx can be the self of a handler or constructor, the context of an HTTP request, or
// any other context of the node. All processes of a node share the value, so it must be safe for concurrent use.
//
// Use panics if the node has no such dependency, because that is a mistake in the program.
func Use[T any](ctx context.Context) T {
	key, node := reflect.TypeFor[T](), banyan.NodeOf(ctx)
	if node == nil {
		panic(fmt.Sprintf("service.Use[%v]: the context belongs to no node: pass self, r.Context() or Node.Context(ctx)", key))
	}
	values, ok := dependencies.Load(node)
	if !ok {
		panic(fmt.Sprintf("service.Use[%v]: node %s runs no service: start it with service.Main or servicetest.RunService",
			key, node.Name()))
	}
	value, ok := values.(*sync.Map).Load(key)
	if !ok {
		var provided []string
		for other := range values.(*sync.Map).Range {
			provided = append(provided, other.(dependencyKey).String())
		}
		slices.Sort(provided)
		panic(fmt.Sprintf("service.Use[%v]: not provided on node %s, which has %v: pass service.Provide with a function "+
			"that returns %[1]v to service.Main or servicetest.RunService, ahead of the options that use it",
			key, node.Name(), provided))
	}
	return *value.(*T)
}

func setDependency[T any](node *banyan.Node, value T) {
	values, _ := dependencies.LoadOrStore(node, new(sync.Map))
	values.(*sync.Map).Store(reflect.TypeFor[T](), &value)
}
