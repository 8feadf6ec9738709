// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

const (
	firstRetryDelay = 50 * time.Millisecond
	lastRetryDelay  = time.Second
	keysPerRequest  = 4096
)

var errInterrupted = errors.New("interrupted")

// kindClient makes the requests of one command for the stored entities of a kind. It is safe for concurrent use.
type kindClient struct {
	kind    string
	nodes   []banyan.Atom
	timeout time.Duration // of one request, including its retries
	log     *progressLog

	current  atomic.Int64 // an index of nodes
	answered atomic.Bool  // a node has replied, so a connection error is not a mistake in the flags
	begun    atomic.Bool  // a request has succeeded
}

// requestFlags adds the flags of a command that uses withKind.
func (k *connection) requestFlags(c *cobra.Command) {
	k.flags(c, time.Minute)
	c.PersistentFlags().Lookup("timeout").Usage = "time limit for each request, including its retries (BANYAN_TIMEOUT)"
}

// withKind is like ask, but --timeout applies to each request instead of the whole command.
func (k *connection) withKind(c *cobra.Command, kind string, do func(context.Context, *kindClient) error) error {
	nodes, err := k.asked()
	if err != nil {
		return err
	}
	return k.with(c.Context(), func(ctx context.Context) error {
		client := &kindClient{kind: kind, nodes: nodes, timeout: k.timeout, log: newProgressLog(c.ErrOrStderr())}
		client.current.Store(int64(slices.Index(nodes, reached(ctx, nodes))))
		return do(banyan.NodeOf(ctx).Context(c.Context()), client)
	})
}

// request runs a request, with retries.
func (c *kindClient) request(ctx context.Context, do func(context.Context, ops.Place) error) error {
	return c.onNode(ctx, func(ctx context.Context, node banyan.Atom) error { return do(ctx, ops.PlaceAt(node)) })
}

// replace is like request, for the replacement of a state. Package place sends that, because it carries the stamp of a
// receipt and the stored form of an entity.
func (c *kindClient) replace(ctx context.Context, do func(context.Context, place.Remote) error) error {
	return c.onNode(ctx, func(ctx context.Context, node banyan.Atom) error { return do(ctx, place.At(node)) })
}

// onNode runs a request. It waits for a database server that is down only if the command has made progress, or has
// other nodes to try.
func (c *kindClient) onNode(ctx context.Context, do func(context.Context, banyan.Atom) error) (err error) {
	if c.begun.Load() || len(c.nodes) > 1 {
		err = c.retry(ctx, do)
	} else {
		err = untilOutage(ctx, c.nodes[0], func(ctx context.Context) error { return c.retry(ctx, do) })
		c.begun.CompareAndSwap(false, err == nil)
	}
	return blameServer(ctx, c.nodes[c.current.Load()], err)
}

// retry repeats a request on the next node after a temporary error, with exponential backoff.
func (c *kindClient) retry(parent context.Context, do func(context.Context, banyan.Atom) error) error {
	ctx, cancel := context.WithTimeout(parent, c.timeout)
	defer cancel()
	id := rand.Uint64()
	for retries := 0; ; retries++ {
		i := c.current.Load()
		node := c.nodes[i]
		err := do(turn.WithAttempt(ctx, turn.Attempt{ID: id, Resent: retries > 0}), node)
		if err == nil || errors.Is(err, place.ErrNowhere) {
			c.answered.Store(true)
		}
		if err != nil && ctx.Err() == nil && c.answered.Load() && isRetryable(err) {
			c.current.CompareAndSwap(i, (i+1)%int64(len(c.nodes)))
			c.log.periodic(fmt.Sprintf("retrying after an error from %s: %v", node, cause(err)))
			if backoff.Sleep(ctx, backoff.Nth(retries, firstRetryDelay, lastRetryDelay)) {
				continue
			}
		}
		switch {
		case err == nil:
			return nil
		case parent.Err() != nil:
			return errInterrupted
		case errors.Is(err, place.ErrNowhere):
			return coded{exitUnreachable, fmt.Errorf(`kind %q is unavailable: %w (see "banyan db status" and --timeout)`,
				c.kind, cause(err))}
		}
		return entityError(node, err)
	}
}

func isRetryable(err error) bool {
	temporary := []error{place.ErrNowhere, banyan.ErrNoConnection, banyan.ErrNoProcess, banyan.ErrDied, banyan.ErrTimeout,
		banyan.ErrNodeStopped, banyan.ErrShutdown, banyan.ErrMailboxFull, banyan.ErrNodeBusy, banyan.ErrLinkFull}
	return slices.ContainsFunc(temporary, func(t error) bool { return errors.Is(err, t) })
}

// check reports a wrong node or kind, which would otherwise look like an error of the first key.
func (c *kindClient) check(ctx context.Context) error {
	for _, err := range c.keys(ctx, "", 1) {
		if err != nil {
			return err
		}
	}
	return nil
}

// keys yields up to limit keys in order, or all if limit is 0. It reads them in batches, so the time that the caller
// takes does not count against the timeout.
func (c *kindClient) keys(ctx context.Context, prefix string, limit int) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for after, done := "", 0; limit == 0 || done < limit; {
			want := keysPerRequest
			if limit > 0 {
				want = min(want, limit-done)
			}
			var batch []string
			err := c.request(ctx, func(ctx context.Context, at ops.Place) (err error) {
				batch, err = at.Keys(ctx, ops.KeysQuery{Kind: c.kind, Prefix: prefix, After: after, Limit: want})
				return err
			})
			if err != nil {
				yield("", err)
				return
			}
			for _, key := range batch {
				if !yield(key, nil) {
					return
				}
			}
			if len(batch) < want {
				return
			}
			after, done = batch[len(batch)-1], done+len(batch)
		}
	}
}
