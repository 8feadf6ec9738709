// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/txwork"
)

// nextWith is next, or nextIn for the running transaction of ctx.
func (p *positions) nextWith(ctx context.Context, sort string) (id string, _ error) {
	joined, err := dbHooks.Join(ctx, nil, func(tx *db.Tx, _ bool) (txwork.Work, error) {
		id = p.nextIn(tx, sort)
		return txwork.Work{}, nil
	})
	if !joined {
		id = p.next(sort)
	}
	return id, err
}

// nextIn is next for work that a transaction adds. An attempt that does not commit frees its positions. Each takes the
// lowest free one, so concurrent transactions get different ids, and together the same ones however often they run.
func (p *positions) nextIn(tx *db.Tx, sort string) string {
	id, release := p.take(sort)
	dbHooks.OnRollback(tx, release)
	return id
}

// take returns the id at the lowest free position of a sort, and a function that frees that again.
func (p *positions) take(sort string) (id string, release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := keyOf(sort)
	position := p.count[key] + 1
	if free := p.free[key]; len(free) > 0 {
		position = free[0]
		p.setFree(key, free[1:])
	} else if p.count == nil {
		p.count = map[sortKey]int32{key: position}
	} else {
		p.count[key] = position
	}
	return idAt(sort, int(position)), func() { p.release(key, position) }
}

func (p *positions) release(key sortKey, position int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, found := slices.BinarySearch(p.free[key], position)
	if found || position > p.count[key] { // reset was called
		return
	}
	free := slices.Insert(p.free[key], i, position)
	for len(free) > 0 && free[len(free)-1] == p.count[key] {
		free = free[:len(free)-1]
		p.count[key]--
	}
	if p.count[key] == 0 { // the next attempt may add another sort, and the sorts are limited
		delete(p.count, key)
	}
	p.setFree(key, free)
}

// setFree is called with mu held.
func (p *positions) setFree(key sortKey, free []int32) {
	switch {
	case len(free) == 0:
		delete(p.free, key)
	case p.free == nil:
		p.free = map[sortKey][]int32{key: free}
	default:
		p.free[key] = free
	}
}
