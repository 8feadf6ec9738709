// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/supervisor"
)

// declaration is what all nodes say alike of a singleton, a child of a tree or a kind of entities.
type declaration struct {
	name  string
	given []string // the names of the options, in order
	// conflicts has an error for each option that has replaced the value of an earlier one.
	conflicts []error

	prefer []banyan.Atom
	copies int             // of a Child; 0: Count was not given
	want   planner.Process // what else it asks of its nodes

	saving    saving
	saveEvery time.Duration
	stores    []Store // empty: the database
	dropped   []string

	startTimeout time.Duration // 0: none
	shutdown     time.Duration // as supervisor.Spec.Patience

	retention time.Duration // of receipts; 0: the default
	// The limits for retries of a job, or of a post or reminder to it; likewise.
	attempts int
	retryFor time.Duration
	// Of Entities and Singleton.
	deliver deliverer
	dest    func(key string) any
	where   func(ctx context.Context, key string) (banyan.Atom, error)
	resolve func(ctx context.Context, key string) (banyan.PID, error)

	job jobOptions

	// Of Entities only.
	idle, expire time.Duration
	shards       int
	logs         []*logType
	indexes      []*index

	parts   []Placed // not nil for a Bundle, which has nothing else
	retires string   // of Retire, which is an empty Bundle

	isShard bool // of the children of the tree behind Entities

	constructor // at most the state for a child of a tree, which has its spec

	companions []supervisor.Item // see internals.Companion
}

// constructor is what depends on the type of the state.
type constructor struct {
	state       reflect.Type
	spawn       func(by banyan.Spawner, opts ...banyan.SpawnOption) (banyan.PID, error)
	tickMessage func(number uint64) banyan.Message
	tickAfter   func(*banyan.Self, time.Duration, uint64, string) *banyan.Timer
	castType    func(stored string) *reminderType
	// spawnBlank is spawn without the user's constructor, which construct runs in an existing process.
	spawnBlank func(by banyan.Spawner, opts ...banyan.SpawnOption) (banyan.PID, error)
	construct  func(*banyan.Self) (any, error)
}

func constructorOf[S any](start func(context.Context, *banyan.Self) (S, error)) constructor {
	return constructor{
		state:       reflect.TypeFor[S](),
		spawn:       spawnerOf(start),
		tickAfter:   tickAfter[S],
		tickMessage: tickMessage[S],
		castType:    castType[S],
		spawnBlank:  spawnerOf(func(context.Context, *banyan.Self) (blank S, _ error) { return blank, nil }),
		construct:   func(self *banyan.Self) (any, error) { return start(self, self) },
	}
}

func spawnerOf[S any](start func(context.Context, *banyan.Self) (S, error)) func(banyan.Spawner, ...banyan.SpawnOption) (banyan.PID, error) {
	return func(by banyan.Spawner, opts ...banyan.SpawnOption) (banyan.PID, error) {
		ref, err := banyan.Spawn(by, start, opts...)
		return ref.PID(), err
	}
}

func declare(name string, opts []Option) *declaration {
	return (&declaration{name: name, shutdown: stopTime}).with(opts)
}

func declareJob(name string, opts []JobOption) *declaration {
	d := declare(name, nil)
	for _, o := range opts {
		o.applyToJob(d)
	}
	return d
}

// declareSaved returns a declaration with the defaults that Entities and Singleton share.
func declareSaved(name string) *declaration {
	return &declaration{name: name, shutdown: stopTime, saving: transactional}
}

func (d *declaration) with(opts []Option) *declaration {
	for _, o := range opts {
		o.apply(d)
	}
	return d
}

func (d *declaration) withConstructor(c constructor) *declaration {
	d.constructor = c
	d.showAs(d.name)
	return d
}

// registeredName is the name of a placed process on its node.
func registeredName(name string) string { return "place/" + name }

// key is the name in the database, and the registered name on the node that runs it.
func (d *declaration) key() string { return registeredName(d.name) }

// claim is the name in the database of who is to have it next.
func (d *declaration) claim() string { return "placing/" + d.name }

// Option configures a process that is declared by [Entities], [Singleton] or [Child]. The documentation of each
// option names the declarations that it applies to. [Start] returns an error for an option that would have no effect,
// and for two that conflict.
type Option interface{ apply(*declaration) }

// JobOption configures a job type that is declared by [Jobs] or [Cron]. [Start] checks it as it does an [Option].
type JobOption interface{ applyToJob(*declaration) }

// CommonOption is an option for both processes and job types.
type CommonOption interface {
	Option
	JobOption
}

// option is a CommonOption. The result type of the function that returns one says where it may be passed.
type option struct {
	name string // "" for defaults
	set  func(*declaration)
}

func (o option) applyToJob(d *declaration) { o.apply(d) }

func (o option) apply(d *declaration) {
	if o.name != "" {
		d.noteConflict(o)
		d.given = append(d.given, o.name)
	}
	o.set(d)
}

// StartTimeout limits how long a constructor may run. It applies to [Entities], [Singleton] and [Child]. After d,
// the constructor's context is canceled and the start fails; it is retried like any failed start. Zero means no
// limit. The default is 30 seconds for entities, and no limit otherwise.
//
// Regardless of d, a cast waits only about five seconds for a process to start, and so does a shard that is moving.
func StartTimeout(d time.Duration) Option {
	return option{"StartTimeout", func(decl *declaration) { decl.startTimeout = d }}
}
