// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/succession"
	"github.com/banyan-go/banyan/supervisor"
)

var (
	// ErrExists is returned by [Roster.Add] for a key that is already in the roster.
	ErrExists = errors.New("the key is already in the roster")
	// ErrNotFound is returned by [Roster.Remove], and by calls and casts, for a key that is not in the roster.
	ErrNotFound = errors.New("the key is not in the roster")

	// ErrMoved matches the exit reason of a process whose key goes to another node. So does [banyan.ErrShutdown].
	ErrMoved = errors.New("the key has moved to another node")
	// ErrRemoved matches the exit reason of a process whose key has been removed. So does [banyan.ErrShutdown].
	ErrRemoved = errors.New("the key has been removed from the roster")
)

func init() {
	banyan.RegisterError("roster.exists", ErrExists)
	banyan.RegisterError("roster.not_found", ErrNotFound)
	banyan.RegisterError("roster.moved", ErrMoved)
	banyan.RegisterError("roster.removed", ErrRemoved)
}

// Roster declares a set of keys, each of which has a server with the state S and arguments of type A. It is safe for
// concurrent use. Its methods act on the node of their context, which must be running its [Roster.Spec].
type Roster[S, A any] struct{ d declaration }

// RunTwiceInPartition is an option of [New] that gives up "at most one process for a key" for availability. A node that
// is cut off keeps running its keys, although the others start them too, and each half of an even split runs all keys.
// All nodes must agree on it.
func RunTwiceInPartition() supervisor.ChildOption { return bothSides{supervisor.With()} }

type bothSides struct{ supervisor.ChildOption }

// New declares a roster. All nodes must use the same name for it. start is the constructor of a key's process. It runs
// at each start, restart and move, and has 30 seconds unless [banyan.StartTimeout] sets another limit. Each process
// begins with what start returns: to continue from the state of the process before a move, call [Inherit] in it.
//
// The arguments are encoded like the state of an entity, so fields can be added and removed in a rolling upgrade. The
// options apply to each process, and may be [supervisor.Backoff], [supervisor.Shutdown] and [supervisor.With].
// [RunTwiceInPartition] applies to the roster.
//
// Every exit is restarted, the first one immediately. The delay then doubles from 100 ms to 10 s. There is no restart
// intensity, so one key cannot stop the others. Arguments that a node cannot decode count as a failed start. A node
// runs up to 1,024 constructors at once, not counting those that have run for a second. The context of such a slow one
// is canceled if its key moves or is removed.
//
// Shutdown limits each step of a stop, not their sum. A process is killed if Terminate takes longer, or if it finishes
// no message of its backlog in that time. After any exit, the key starts again when the goroutines of [banyan.Self.Go]
// have returned, or after Shutdown.
func New[S, A any](
	name string,
	start func(ctx context.Context, self *banyan.Self, key string, args A) (S, error),
	opts ...supervisor.ChildOption,
) *Roster[S, A] {
	opts = append([]supervisor.ChildOption{supervisor.With(banyan.StartTimeout(startTimeout))}, opts...)
	r := &Roster[S, A]{declaration{name: name, argsType: reflect.TypeFor[A]()}}
	r.d.child = func(key string, data []byte, t *attempt) supervisor.Spec {
		return supervisor.Worker(key, func(ctx context.Context, self *banyan.Self) (state S, err error) {
			t.begin(self)
			args, err := r.decode(data)
			if err != nil {
				return state, err
			}
			constructing.Store(self, t)
			defer constructing.Delete(self)
			if t.inheritsState() {
				defer succession.Begin(self)()
			}
			state, err = start(ctx, self, key, args)
			if err == nil && r.d.stateType != nil {
				err = t.inheritState(reflect.ValueOf(state))
			}
			if err == nil {
				t.machine = machineOf(state)
				t.machineMoves = t.machine != nil && t.state != nil && t.state.pointer.Equal(reflect.ValueOf(state))
				err = t.constructed(self)
			}
			return state, err
		}, append([]supervisor.ChildOption{supervisor.With(hooks.Leftovers(t.leaveMailbox))}, opts...)...)
	}
	r.d.bothSides = slices.ContainsFunc(opts, func(o supervisor.ChildOption) bool {
		_, ok := o.(bothSides)
		return ok
	})
	r.d.readOptions(r.d.child("", nil, nil))
	return r
}

func (r *Roster[S, A]) decode(data []byte) (args A, err error) {
	err = r.d.decode(data, reflect.ValueOf(&args).Elem())
	return args, err
}

// Spec returns the child that runs the roster on one node. Add it to a supervisor on every node that is to run keys or
// call them. Put it after the children that the processes need, and before those that use the roster.
//
// When the child stops, its keys move as in a drain. If it crashes or is killed, they start again at once, and an old
// process that is in a handler overlaps with its successor until that handler returns.
func (r *Roster[S, A]) Spec() supervisor.Spec { return r.d.spec() }

// Add adds a key, and returns when all reachable nodes have it. It does not wait for the constructor. It returns
// [ErrExists] for a duplicate, even if two nodes add the key at the same time. After a timeout the key may have been
// added.
func (r *Roster[S, A]) Add(ctx context.Context, key string, args A) error {
	if err := r.d.add(ctx, key, reflect.ValueOf(&args).Elem()); err != nil {
		return fmt.Errorf("roster %s: add %.100q: %w", r.d.name, key, err)
	}
	return nil
}

// Remove removes a key, and returns when all reachable nodes know that. The process then handles its queued messages,
// and exits. A process may remove its own key, with its Self as ctx. It gets [ErrNotFound] if it has been replaced:
// the key was removed or changed since it started, or its node has given way.
func (r *Roster[S, A]) Remove(ctx context.Context, key string) error {
	if err := r.d.remove(ctx, key); err != nil {
		return fmt.Errorf("roster %s: remove %.100q: %w", r.d.name, key, err)
	}
	return nil
}

// Sync makes the roster equal to the result of load. It adds and removes keys, and restarts the processes whose
// arguments have changed. If load fails, or its result exceeds the limits of a roster, nothing changes. An invalid
// entry leaves its key as it is: Sync applies the others, and then returns an error that names it.
//
// Use it if a file or a service defines which keys should run; for a table, use [Roster.Follow]. Call it on every
// node: at the start, after each change of the source, and every few minutes, in case a node has died with an outdated
// result. If another node changes one of the same keys while load runs, Sync calls load again.
//
// Sync also removes keys that came from [Roster.Add]. It keeps fields of the arguments that this build does not know,
// as long as the other fields are equal.
func (r *Roster[S, A]) Sync(ctx context.Context, load func(context.Context) (map[string]A, error)) error {
	var invalid map[string]error
	err := r.d.sync(ctx, func() (map[string][]byte, error) {
		invalid = map[string]error{}
		all, err := load(ctx)
		if err != nil {
			return nil, err
		}
		encoded := make(map[string][]byte, len(all))
		for key, args := range all {
			encoded[key], err = r.d.encode(key, reflect.ValueOf(&args).Elem())
			if err != nil {
				encoded[key], invalid[key] = nil, err
			}
		}
		return encoded, nil
	})
	if err == nil && len(invalid) > 0 {
		key := slices.Min(slices.Collect(maps.Keys(invalid)))
		err = fmt.Errorf("skipped %d invalid entries and applied the rest: key %.100q: %w", len(invalid), key, invalid[key])
	}
	if err != nil {
		return fmt.Errorf("roster %s: sync: %w", r.d.name, err)
	}
	return nil
}

// Of returns the destination of a key, for [banyan.Call] and [banyan.Cast]. While the process starts or moves, a call
// waits until its deadline, and a cast for five seconds unless its context has a deadline. Once the key has failed
// three times on every node, calls fail at once with its last error while it is not running.
//
// Queued messages follow a key that moves, except plain messages, casts that are not registered, cannot be encoded or
// exceed 16 MiB, and casts from its own node to its Ref. If one of those is queued, the old process handles its whole
// backlog before Terminate, and the key is down meanwhile.
func (r *Roster[S, A]) Of(key string) banyan.Dest[S] { return dest[S]{target{r.d.name, key}} }

// Entry describes a key.
type Entry[A any] struct {
	Key  string
	Args A
	// PID is zero while the process is not running.
	PID banyan.PID
	// Err is the last failure of a process that is not running, or reports that this build cannot decode Args.
	Err error
}

// List returns all keys in order, as this node knows them. It sends no message.
func (r *Roster[S, A]) List(ctx context.Context) ([]Entry[A], error) {
	all, err := r.d.snapshot(ctx)
	if err != nil {
		return nil, fmt.Errorf("roster %s: list: %w", r.d.name, err)
	}
	entries := make([]Entry[A], 0, len(all))
	for _, key := range slices.Sorted(maps.Keys(all)) {
		l := all[key]
		e := Entry[A]{Key: key, PID: l.pid}
		e.Args, e.Err = r.decode(l.args)
		if l.failure != "" {
			e.Err = errors.New("it has failed " + l.failure)
		}
		entries = append(entries, e)
	}
	return entries, nil
}
