// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/childname"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The shards that a kind begins with are the children "shard/0" and so on. When the number is raised, each is replaced
// by children such as "shard/of512/17". A key is routed from its first shard through the replacements that the planner
// has announced.

// shardID returns the name of a shard within its tree. first is the number of shards that the kind began with.
func shardID(p store.Part, first int) string {
	if p.Of == first {
		return childname.Of("shard", p.Number)
	}
	return fmt.Sprintf("shard/of%d/%d", p.Of, p.Number)
}

// child returns a child by its name, or nil.
func (l *localTree) child(id string) *localChild {
	if c := l.children[id]; c != nil || l.shards == nil {
		return c
	}
	var p store.Part
	if _, err := fmt.Sscanf(id, "shard/of%d/%d", &p.Of, &p.Number); err != nil || !p.Follows(len(l.shards)) || shardID(p, len(l.shards)) != id {
		return nil
	}
	return l.shard(p)
}

// shard returns the child for a part of the keys.
func (l *localTree) shard(p store.Part) *localChild {
	if p.Of == len(l.shards) {
		return l.shards[p.Number]
	}
	if c, ok := l.raised.Load(p); ok {
		return c.(*localChild)
	}
	like, id := l.shards[0], shardID(p, len(l.shards))
	d := *like.d
	d.name = l.t.Name() + "/" + id
	c, _ := l.raised.LoadOrStore(p, &localChild{tree: l, id: id, spec: like.spec, part: p, d: &d, space: like.space, kindFormat: like.kindFormat})
	return c.(*localChild)
}

// replacedBy returns the number of shards for which the child has been split, or 0.
func (c *localChild) replacedBy() int {
	if o := c.at.Load(); o != nil && o.Rest == planner.RestSplit {
		return o.Into
	}
	return 0
}

// shardOf returns the shard of a key, as far as this node has heard.
func (l *localTree) shardOf(key string) *localChild {
	c := l.shard(store.PartOf(key, len(l.shards)))
	for into := c.replacedBy(); into != 0; into = c.replacedBy() {
		c = l.shard(store.PartOf(key, into))
	}
	return c
}

// current returns the children that have not been replaced.
func (l *localTree) current() (list []*localChild) {
	list = make([]*localChild, 0, len(l.children))
	var visit func(c *localChild)
	visit = func(c *localChild) {
		into := c.replacedBy()
		if into == 0 {
			list = append(list, c)
			return
		}
		for _, p := range c.part.Successors(into) {
			visit(l.shard(p))
		}
	}
	for _, c := range l.children {
		visit(c)
	}
	return list
}

// keyShard is the shard of a key as a destination. A message that waits for it follows a split.
type keyShard struct {
	*localTree
	key string
}

func (l *localKind) shardOf(key string) keyShard { return keyShard{l.tree, key} }

// shardOn is localKind.shardOf on the node of ctx.
func (k *entityKind) shardOn(ctx context.Context, key string) (keyShard, error) {
	n := banyan.NodeOf(ctx)
	if n == nil {
		return keyShard{}, banyan.ErrNoNode
	}
	l, err := k.on(n)
	if err != nil {
		return keyShard{}, err
	}
	return l.shardOf(key), nil
}

func (s keyShard) now() *localChild             { return s.shardOf(s.key) }
func (s keyShard) title() string                { return s.now().title() }
func (s keyShard) whereIs() (banyan.Atom, bool) { return s.now().whereIs() }
func (s keyShard) placer() *Placer              { return s.p }

// Try implements banyan.Via.
func (s keyShard) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[*shard], error) {
	return tryChild[*shard](ctx, s, a)
}

// Resolve implements banyan.Dest.
func (s keyShard) Resolve(ctx context.Context) (banyan.Ref[*shard], error) {
	return refOf(s.Try(ctx, banyan.Attempt{}))
}
