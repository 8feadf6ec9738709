// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"slices"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/store"
)

// UniqueKinds returns the names of the node's kinds that have a unique index.
func (internals) UniqueKinds(p *Placer) (names []string) {
	for k, l := range p.kinds {
		if l.hasUnique() {
			names = append(names, k.d.name)
		}
	}
	slices.Sort(names)
	return names
}

// UniqueIndexes reads the condition of the unique indexes of one of UniqueKinds from the database.
func (internals) UniqueIndexes(ctx context.Context, p *Placer, kind string) (list []placehook.UniqueIndex, _ error) {
	l := p.kinds[p.kindNamed(kind)]
	c, coverageErr := l.coverage(ctx)
	duplicates, err := l.duplicates(ctx)
	if err := errors.Join(coverageErr, err); err != nil {
		return nil, err
	}
	for _, x := range l.kind.d.indexes {
		if !x.unique() {
			continue
		}
		u := placehook.UniqueIndex{Name: x.name, Missing: c.missing[x.id], Shards: c.shards}
		for _, d := range duplicates {
			if d.Index == x.name {
				u.Duplicates++
			}
		}
		u.More = len(duplicates) == maxPageRows
		list = append(list, u)
	}
	return list, nil
}

// duplicates returns up to maxPageRows values that several entities have.
func (l *localKind) duplicates(ctx context.Context) (list []ops.Duplicate, _ error) {
	if !l.hasUnique() {
		return nil, nil
	}
	for after := (store.IndexEntry{}); len(list) < maxPageRows; {
		page, err := l.space.Claims(ctx, true, after)
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			break
		}
		after = page[len(page)-1].IndexEntry
		found, err := l.confirmDuplicates(ctx, page)
		if err != nil {
			return nil, err
		}
		list = append(list, found...)
	}
	return list[:min(len(list), maxPageRows)], nil
}

// confirmDuplicates compares claims with the records. A claim also names entities that have given the value up, for up
// to a day if a build without unique indexes has changed them.
func (l *localKind) confirmDuplicates(ctx context.Context, claims []store.Claimed) (list []ops.Duplicate, _ error) {
	claims = slices.DeleteFunc(claims, func(c store.Claimed) bool { return l.kind.d.indexByID(c.Index) == nil })
	var keys []string
	for _, c := range claims {
		for _, o := range c.Owners {
			keys = append(keys, o.Key)
		}
	}
	entries := map[string][]store.IndexEntry{}
	for batch := range slices.Chunk(keys, firstPage) {
		records, err := l.space.PeekAll(ctx, batch, l.partOf, false)
		if err != nil {
			return nil, err
		}
		for _, s := range records {
			entries[s.Key] = s.Record.Index
		}
	}
	for _, c := range claims {
		x := l.kind.d.indexByID(c.Index)
		d := ops.Duplicate{Index: x.name, Value: x.show(c.Value)}
		for _, o := range c.Owners {
			if slices.Contains(entries[o.Key], c.IndexEntry) {
				d.Keys = append(d.Keys, o.Key)
			}
		}
		if len(d.Keys) > 1 {
			list = append(list, d)
		}
	}
	return list, nil
}
