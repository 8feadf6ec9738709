// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

var (
	// ErrOffline is returned for a message to a key that has no connection. The error also matches
	// [banyan.ErrNotDelivered], and service.Answer responds with 503.
	//
	// A job or other stored work that returns it waits for the connection: it is retried without limit, and logs
	// nothing. Except for a consumer, it is retried as soon as the key connects, provided that the text of its
	// error includes the text of the original error. Wrap it with [place.Permanent] to give up instead.
	ErrOffline = failure.ErrOffline
	// ErrReplaced is returned by [Registry.Serve] when a newer connection has taken the key.
	ErrReplaced = errors.New("a newer connection has taken the key")
)

func init() {
	banyan.RegisterError("registry.offline", ErrOffline)
	banyan.RegisterError("registry.replaced", ErrReplaced)
}

// Registry maps keys to the processes of connections. S is the state type of those processes. It is safe for concurrent
// use.
type Registry[S any] struct {
	declaration
	keys directory
}

type declaration = place.Placed

// New declares a registry. Pass it to service.Main on all nodes.
//
// The registry stores its keys in an entity kind with the given name, so the name must not change. opts configure that
// kind, for example [place.Shards] and [place.Role].
func New[S any](name string, opts ...place.Option) *Registry[S] {
	own := []place.Option{place.Transactional(), place.Idle(entryIdle), place.ExpireAfter(entryLifetime)}
	entries := place.Entities(name, newEntry, slices.Concat(opts, own)...)
	return &Registry[S]{place.Bundle(entries), directory{name, entries}}
}

// Of returns the process of a key's connection, as a destination for [banyan.Call] and [banyan.Cast]. If the key has no
// connection, they fail with [ErrOffline]. A cast may not report that if it waits for the commit of its sender, uses
// [banyan.NoWait], or gets no answer from the node within 250 ms.
//
// While the connection's node is slow, or behind a partition that has not been detected, a call fails with
// [banyan.ErrTimeout] instead. A call that is in the mailbox when the connection closes gets the error of its handler,
// or [banyan.ErrDied]. Unlike ErrOffline, these errors use an attempt of a job.
//
// The destination's Resolve method returns the process whose connection holds the key and is open at that moment.
func (r *Registry[S]) Of(key string) banyan.Dest[S] { return destination[S]{r.keys, key} }

// destination is a banyan.Via, so that a message follows a connection that is replaced while it is on its way.
type destination[S any] struct {
	keys directory
	key  string
}

func (d destination[S]) String() string { return d.keys.nameOf(d.key) }

func (d destination[S]) Resolve(ctx context.Context) (banyan.Ref[S], error) {
	t, err := d.Try(ctx, banyan.Attempt{})
	if err != nil {
		return banyan.Ref[S]{}, err
	}
	return t.Target(), nil
}

func (d destination[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	pid, err := d.keys.find(ctx, d.key, a)
	if err == ErrOffline {
		return nil, turn.Verdict{Err: failure.Offline(d.String())}
	} else if err != nil {
		return nil, turn.Verdict{Err: fmt.Errorf("%v: %w", d, err)}
	}
	ref, err := banyan.RefOf[S](banyan.NodeOf(ctx), pid)
	return trial[S]{ref}, err
}

type trial[S any] struct{ ref banyan.Ref[S] }

func (t trial[S]) Target() banyan.Ref[S] { return t.ref }
func (trial[S]) Hedge() time.Duration    { return 0 }
func (trial[S]) End(error, banyan.Load)  {}
func (trial[S]) Unmeasured()             {}
