// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/ops"
)

// feed is what nodes note one after the other: events, or log records.
type feed[T any] struct {
	// ask gives the last ones, the newest last, and the nodes that are missing.
	ask   func(ctx context.Context, most int) ([]T, []ops.Failure, error)
	when  func(T) (banyan.Atom, time.Time)
	print func(list []T, first bool) error
}

// followed is how many are asked for each second: as many as nodes give.
const followed = 1000

// run prints the last ones. With follow it goes on with what is new until ctx ends, also while nodes restart: remarks
// says what is missing.
func (f feed[T]) run(ctx context.Context, remarks io.Writer, most int, follow bool) error {
	if !follow {
		list, silent, err := f.ask(ctx, most)
		if err != nil {
			return err
		}
		return cmp.Or(f.print(list, true), partly(silent))
	}
	seen, troubled := map[banyan.Atom]*cursor{}, false
	for first := true; ; first = false {
		one, cancel := context.WithTimeout(ctx, answerTime)
		list, silent, err := f.ask(one, followed)
		cancel()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && first {
			return err
		}
		err = cmp.Or(err, partly(silent))
		if err != nil && !troubled {
			_, _ = fmt.Fprintf(remarks, "banyan: %v; retrying\n", err) // a remark
		}
		troubled = err != nil
		list = f.fresh(seen, list)
		if first {
			list = list[max(0, len(list)-max(most, 0)):]
		}
		if first || len(list) > 0 {
			if err := f.print(list, first); err != nil {
				return err
			}
		}
		if !backoff.Sleep(ctx, time.Second) {
			return nil
		}
	}
}

// cursor is what a node gave when it last answered. A time alone would not do: a crash is noted up to a second after
// its time, and each node has a clock of its own.
type cursor struct {
	oldest time.Time
	had    map[string]bool
}

// fresh leaves what was not there before.
func (f feed[T]) fresh(seen map[banyan.Atom]*cursor, list []T) (fresh []T) {
	next := map[banyan.Atom]*cursor{}
	for _, x := range list {
		node, at := f.when(x)
		old, key := cmp.Or(seen[node], &cursor{}), fmt.Sprint(x)
		if at.Before(old.oldest) { // it was cut off before, and has room now that another node is silent
			continue
		}
		if next[node] == nil {
			next[node] = &cursor{at, map[string]bool{}}
		}
		next[node].had[key] = true
		if !old.had[key] {
			fresh = append(fresh, x)
		}
	}
	maps.Copy(seen, next)
	return fresh
}
