// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A kind's planner raises the number of shards by splitting a few of them at a time: see store.Split. The target is in
// the tree's row, and a shard's row says when it is stopped for its split, and when it has been replaced. So the next
// planner continues where the last one has failed.

func init() {
	banyan.RegisterCall[reshardRequest]("") // it may get fields
	banyan.RegisterCall[reshardQuery]("")
	banyan.RegisterType[ShardCount]("#{}")
}

// ShardCount is the progress of [Remote.Reshard].
type ShardCount struct {
	// Now is how many shards the kind has, and Target how many it is going to have.
	Now, Target int
	// Failure is the last error of a step that is being retried, or "".
	Failure string
}

// Reshard begins to raise the number of shards of a kind that the node has declared, and returns the progress. Call it
// again until Now is Target. The work continues without the caller, and through any failure.
//
// The number must be a multiple of the current one, and at most 4096. With 0, Reshard only reports. Rows are copied
// while the entities keep working, and each shard then pauses as it does for a move. Programs may declare either
// number with [Shards] afterwards.
func (r Remote) Reshard(ctx context.Context, kind string, shards int) (ShardCount, error) {
	count, err := banyan.Call(ctx, r.at, reshardQuery{kind, shards})
	return count, notStarted(err)
}

type reshardQuery struct {
	Kind   string
	Shards int
}

func (m reshardQuery) Call(s *remoteServer, self *banyan.Self) (ShardCount, error) {
	k := s.p.kindNamed(m.Kind)
	if k == nil {
		return ShardCount{}, s.p.unknownKind(m.Kind)
	}
	answerAside(self, func(ctx context.Context) (ShardCount, error) {
		return banyan.Call(ctx, k.shards.planner, reshardRequest{m.Shards}, banyan.Timeout(requestTime))
	})
	return ShardCount{}, nil
}

type reshardRequest struct{ Shards int }

func (reshardRequest) Idempotent() bool { return true }

func (m reshardRequest) Call(pl *treePlanner, self *banyan.Self) (ShardCount, error) {
	head := pl.state.head
	count := ShardCount{Target: max(head.Into, len(pl.local.shards)), Failure: pl.splitFailure}
	for _, c := range pl.state.children {
		if c.row.Rest != restSplit {
			count.Now++
		}
	}
	var err error
	switch {
	case m.Shards == 0 || m.Shards == count.Target:
		return count, nil
	case count.Now != count.Target:
		err = fmt.Errorf("it is being raised to %d: wait for that", count.Target)
	case m.Shards < count.Now:
		err = fmt.Errorf("it has %d, and the number cannot be lowered", count.Now)
	case m.Shards > store.Buckets:
		err = fmt.Errorf("the limit is %d", store.Buckets)
	case m.Shards%count.Now != 0:
		err = fmt.Errorf("it has %d: use a multiple of that, up to %d", count.Now, store.Buckets)
	default:
		err = aside(self, func(ctx context.Context) error { return pl.p.store.Raise(ctx, pl.store.tree, m.Shards) })
	}
	if err != nil {
		return count, fmt.Errorf("place: raise %q to %d shards: %w", pl.store.tree, m.Shards, err)
	}
	head.Into, count.Target = m.Shards, m.Shards
	if err := pl.write(self, []change{{nil, head}}); err != nil {
		self.Stop(err)
		return count, err
	}
	pl.local.wake()
	return count, nil
}

// splitStep is how far this planner has come with the split of a shard.
type splitStep uint8

const (
	splitIdle splitStep = iota
	splitBusy           // a goroutine works on it
	splitCopied
	splitFinished
	splitDropped
)

// splitsAtOnce is how many shards are copied, or dropped, at a time.
const splitsAtOnce = 2

// reshard starts the work on splits that is due, and returns the rows to store. busy says that some is left.
func (pl *treePlanner) reshard(self *banyan.Self) (changes []change, busy bool) {
	s, into := pl.state, pl.state.head.Into
	if into == 0 {
		return nil, false
	}
	free := splitsAtOnce
	for _, c := range s.children {
		if c.step != splitIdle && c.step != splitDropped && (c.step != splitFinished || c.row.Rest != restSplit) {
			free--
		}
	}
	for _, c := range s.children {
		busy = busy || c.row.Rest != restSplit && c.part.Of < into
		switch {
		case c.step == splitBusy || c.step == splitDropped:
		case c.row.Rest == restSplitting && c.step == splitFinished:
			return s.replace(c), true
		case c.row.Rest == restSplitting:
			if !c.mayRun() {
				pl.splitAside(self, c, c.row.Into, (*store.Split).Finish, splitFinished)
			}
		case c.step == splitCopied:
			if row := c.row; s.running(c) && c.wanted() {
				row.Rest, row.Into = restSplitting, into
				changes = append(changes, change{c, row})
			}
		case free <= 0:
		case c.row.Rest == restSplit:
			free--
			pl.splitAside(self, c, c.row.Into, (*store.Split).Drop, splitDropped)
		case c.part.Of < into:
			free--
			pl.splitAside(self, c, into, (*store.Split).Copy, splitCopied)
		}
	}
	return changes, busy
}

// splitAside runs a step of a split in a goroutine, until it succeeds or the planner exits.
func (pl *treePlanner) splitAside(self *banyan.Self, c *childState, into int, step func(*store.Split, context.Context) error, then splitStep) {
	c.step = splitBusy
	space, part := pl.local.shards[0].space, c.part
	self.Go(func(ctx context.Context) error {
		for failures := 1; space != nil; failures++ {
			err := step(space.Split(part, into, pl.store.token), ctx)
			if err == nil {
				break
			}
			if ctx.Err() != nil || errors.Is(err, ErrStale) { // there is another planner
				return err
			}
			pl.p.node.Logger().Warn("splitting a shard failed, retrying", "name", pl.store.tree+"/"+c.id, "error", err)
			hooks.Do(self, func() { pl.splitFailure = err.Error() })
			if !sleep(ctx, backoff(failures, 100*time.Millisecond, 5*time.Second)) {
				return nil
			}
		}
		hooks.Do(self, func() {
			c.step, pl.splitFailure = then, ""
			pl.local.wake()
		})
		return nil
	})
}

// replace retires a shard whose split has finished. Its successors count as stopped on its node, so that they start
// there with higher tokens, and fetch the casts that it has left.
func (s *treeState) replace(c *childState) []change {
	changes := []change{{c, treeRow{Token: c.row.Token, Rest: restSplit, Into: c.row.Into}}}
	for _, next := range s.addSuccessors(c, nil) {
		next.process = halted
		changes = append(changes, change{next, treeRow{Node: c.row.Node, Agent: c.row.Agent, Token: c.row.Token, Round: c.row.Round, Again: true}})
	}
	return changes
}

// addSuccessors adds the shards that replace c, with their stored rows.
func (s *treeState) addSuccessors(c *childState, rows map[string]treeRow) (list []*childState) {
	for _, p := range c.part.Successors(c.row.Into) {
		id := shardID(p, s.t.children[0].copies)
		next := &childState{id: id, part: p, row: rows[id]}
		s.children, s.byID[id], list = append(s.children, next), next, append(list, next)
	}
	return list
}

// heirOf returns the name of the place that follows a tenure for a key.
func (t *tenure) heirOf(key string) string {
	if tree, id, ok := t.p.treeOf(t.name); ok {
		l := t.p.trees[tree]
		if c := l.child(id); c != nil && c.d.isShard {
			if o := c.at.Load(); o != nil && o.Into != 0 {
				return l.shard(store.PartOf(key, o.Into)).d.name
			}
		}
	}
	return t.name
}
