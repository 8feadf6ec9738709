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
	of     reflect.Type
	start  atomic.Value // func(context.Context, *banyan.Self) (S, error), with S of that type
	spawn  atomic.Pointer[spawnFunc]
	config atomic.Pointer[poolConfig] // nil unless Pool has been called
}

func constructorOf(pool string) *constructor {
	v, _ := registered.Load(pool)
	c, _ := v.(*constructor)
	return c
}

// spawnFunc starts a worker on the node of parent. prepare runs in the worker, before its constructor.
type spawnFunc func(parent *banyan.Self, prepare func(*banyan.Self), opts ...banyan.SpawnOption) (banyan.PID, error)

func spawnerOf[S any](start func(context.Context, *banyan.Self) (S, error)) spawnFunc {
	return func(parent *banyan.Self, prepare func(*banyan.Self), opts ...banyan.SpawnOption) (banyan.PID, error) {
		ref, err := banyan.Spawn(parent, func(ctx context.Context, self *banyan.Self) (S, error) {
			prepare(self)
			return start(ctx, self)
		}, opts...)
		return ref.PID(), err
	}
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
	c.spawn.Store(new(spawnerOf(start)))
	if v, known := registered.LoadOrStore(name, c); known {
		old := v.(*constructor)
		if old.of != c.of {
			panic(fmt.Sprintf("route: register pool %q: it is of %v already", name, old.of))
		}
		old.start.Store(start)
		old.spawn.Store(c.spawn.Load())
		return
	}
	// A coordinator of an earlier release starts and stops workers with these.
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
	banyan.RegisterError("route.moved", ErrMoved)
	banyan.RegisterError("route.removed", ErrRemoved)

	banyan.RegisterError("route.detached", errDetached)
	banyan.RegisterSpawnArgs(hostConstructor, startHost)
	banyan.RegisterCall[attach]("%banyan_pool_attach")
	banyan.RegisterCall[startWorker]("%banyan_pool_start_worker")
	banyan.RegisterCall[hostStatus]("%banyan_pool_host_status")
	banyan.RegisterCall[withdraw]("%banyan_pool_withdraw")
	banyan.RegisterCall[takeOver]("%banyan_pool_take_over")
	banyan.RegisterCall[stopHost]("%banyan_pool_stop_host")
	banyan.RegisterCall[vacate]("%banyan_pool_vacate")
	banyan.RegisterCast[placed]("%banyan_pool_placed")
	banyan.RegisterCast[resign]("%banyan_pool_resign")
	banyan.RegisterCast[dismiss]("%banyan_pool_dismiss")
	banyan.RegisterCast[tookOver]("%banyan_pool_took_over")
	banyan.RegisterCast[offer]("%banyan_pool_offer")
	banyan.RegisterCast[deposed]("%banyan_pool_deposed")
	banyan.RegisterCast[workerStarted]("%banyan_pool_worker_started")
	banyan.RegisterCast[standingBy]("%banyan_pool_standing_by")
	banyan.RegisterType[claim]("%banyan_pool_claim")
	banyan.RegisterType[attachment]("%banyan_pool_attachment")
	banyan.RegisterType[workerInfo]("%banyan_pool_worker_info")
	banyan.RegisterType[hostReport]("%banyan_pool_host_report")
	banyan.RegisterType[replacement]("%banyan_pool_replacement")
	banyan.RegisterType[withdrawn]("%banyan_pool_withdrawn")
	banyan.RegisterType[backlogPart]("%banyan_pool_backlog_part")
}
