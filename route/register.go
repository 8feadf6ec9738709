// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/retire"
)

// registered are the constructors of pools, by name.
var registered sync.Map // string to *constructor

// constructor is what makes the workers that pools of other nodes ask for.
type constructor struct {
	of    reflect.Type
	start atomic.Value // func(context.Context, *banyan.Self) (S, error), with S of that type
}

// Register makes a pool's constructor known to this program, so that its nodes can have workers of the pool. Pool does it by
// itself; a program that only lends its nodes calls Register, at start-up. It is banyan.RegisterSpawn and something more, so
// leave that out. It panics if the name is another one's.
//
// A later constructor of the same name and type takes the place of the earlier one. On its own node a pool always takes
// the one that it was given.
func Register[S any](name string, start func(context.Context, *banyan.Self) (S, error)) {
	c := &constructor{of: reflect.TypeFor[S]()}
	c.start.Store(start)
	if v, known := registered.LoadOrStore(name, c); known {
		old := v.(*constructor)
		if old.of != c.of {
			panic(fmt.Sprintf("route: register pool %q: it is of %v already", name, old.of))
		}
		old.start.Store(start)
		return
	}
	banyan.RegisterSpawn(name, func(ctx context.Context, self *banyan.Self) (S, error) {
		return c.start.Load().(func(context.Context, *banyan.Self) (S, error))(ctx, self)
	})
	banyan.RegisterCast[retire.Request[S]]("banyan_retire")
}

func init() {
	banyan.RegisterCall[members]("members")
	banyan.RegisterCall[explain]("explain")
	banyan.RegisterCall[follow]("follow")
	banyan.RegisterType[Moved]()
	banyan.RegisterError("route.followers", ErrFollowers)
	banyan.RegisterType[Placement]()
	banyan.RegisterType[SlotInfo]()
	banyan.RegisterType[Candidate]()
	banyan.RegisterError("route.no_target", ErrNoTarget)
	banyan.RegisterError("route.no_node", ErrNoNode)
}
