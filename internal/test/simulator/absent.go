// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// The handlers of programs need their processes, so their reads hardly ever reach the stand-ins that answer for absent
// keys. An observer therefore reads new keys of a kind of its own, around their first write.

const tallyKind = "tally"

type (
	tally struct{ Count int }
	// getTally replies with the key and its count.
	getTally struct{}
	// findTally is getTally for a key that exists.
	findTally struct{}
	addTally  struct{}
)

func init() {
	banyan.RegisterCall[getTally]("%get_tally")
	banyan.RegisterCall[findTally]("%find_tally")
	banyan.RegisterCall[addTally]("%add_tally")
}

func (getTally) ReadOnly() bool { return true }

func (getTally) Call(t *tally, self *banyan.Self) (string, error) {
	return fmt.Sprint(place.Key(self), "=", t.Count), nil
}

func (findTally) ReadOnly() bool { return true }
func (findTally) IfExists() bool { return true }

func (findTally) Call(t *tally, self *banyan.Self) (string, error) { return getTally{}.Call(t, self) }

// Call stops the entity, so that the next read has to find its key in the store.
func (addTally) Call(t *tally, self *banyan.Self) (int, error) {
	t.Count++
	self.Stop(nil)
	return t.Count, nil
}

func (b *build) declareTallies() {
	newTally := func(context.Context, *banyan.Self) (*tally, error) { return &tally{}, nil }
	b.tallies = place.Entities(tallyKind, newTally, place.Transactional(), place.Shards(2))
	b.placed = append(b.placed, b.tallies)
}

// probeAbsent reads absent keys through one node, writes one of them through the next, and reads it through a third.
// Each read is the first call of its node to the key, unless there are too few nodes.
func (o *observers) probeAbsent(round int) {
	w, key := o.w, fmt.Sprint("a", round)
	for _, absent := range []string{key + "x", key + "y", key} {
		o.expectTally(round, absent, 0)
	}
	o.expectExistence(round, key+"z", false)
	n, done := w.pick(round + 1)
	if n == nil {
		return
	}
	count, err := banyan.Call(n.ctx, n.build.tallies.Of(key), addTally{}, banyan.Timeout(clientTimeout.std()))
	done()
	if err == nil {
		o.expectTally(round+2, key, count)
		o.expectExistence(round+3, key, true)
	}
}

func (o *observers) expectTally(number int, key string, count int) {
	w := o.w
	n, done := w.pick(number)
	defer done()
	if n == nil {
		return
	}
	got, err := banyan.Call(n.ctx, n.build.tallies.Of(key), getTally{}, banyan.Timeout(clientTimeout.std()))
	w.mu.Lock()
	defer w.mu.Unlock()
	undone := w.restoredCluster() && got == key+"=0"
	if err == nil && got != fmt.Sprint(key, "=", count) && !undone {
		w.fail(stateDiffers, []string{tallyKind}, "a read of %s through node %d gave %q, want a count of %d", key, n.number, got, count)
	}
}

func (o *observers) expectExistence(number int, key string, exists bool) {
	w := o.w
	n, done := w.pick(number)
	defer done()
	if n == nil {
		return
	}
	got, err := banyan.Call(n.ctx, n.build.tallies.Of(key), findTally{}, banyan.Timeout(clientTimeout.std()))
	w.mu.Lock()
	defer w.mu.Unlock()
	undone := w.undone(tallyKind, now()-3*clientTimeout, now()) // the write was two calls before this one
	if err == nil && !exists || errors.Is(err, place.ErrNoEntity) && exists && !undone {
		w.fail(stateDiffers, []string{tallyKind, string(IfExists)}, "a read of %s gave %q, %v", key, got, err)
	}
}
