// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

// UndeclaredKinds returns the kinds that have stored entities, that no running node declares, and that this node has
// not retired. It fails if it needs the answer of a node that gives none.
func (internals) UndeclaredKinds(ctx context.Context, p *Placer) ([]string, error) {
	kinds, err := userKinds(ctx, p.store)
	if err != nil {
		return nil, err
	}
	kinds = slices.DeleteFunc(kinds, func(kind string) bool { return slices.Contains(p.retired, kind) })
	dropDeclared := func(list []ops.EntityFigures) {
		for _, declared := range list {
			kinds = slices.DeleteFunc(kinds, func(kind string) bool { return kind == declared.Kind })
		}
	}
	dropDeclared(internals{}.Entities(p, ctx, 0))
	kinds, err = withEntities(ctx, p.store, kinds)
	if err != nil {
		return nil, err
	}
	for m := range p.cluster.Members() {
		if len(kinds) == 0 || m.State.Over() || m.Name == p.node.Name() {
			continue
		}
		list, err := ops.PlaceAt(m.Name).Entities(p.node.Context(ctx), 0)
		if err != nil && !errors.Is(err, ErrNotStarted) {
			return nil, fmt.Errorf("ask %s for its kinds: %w", m.Name, err)
		}
		dropDeclared(list)
	}
	return kinds, nil
}

// userKinds omits Banyan's own kinds. Their stored work raises an alarm of its own in a build that cannot run it.
func userKinds(ctx context.Context, d *store.DB) ([]string, error) {
	kinds, err := d.RecordedKinds(ctx)
	return slices.DeleteFunc(kinds, func(kind string) bool { return kind == deskKind || kind == runKind }), err
}

// withEntities returns those of the kinds that have a stored entity.
func withEntities(ctx context.Context, d *store.DB, kinds []string) (stored []string, _ error) {
	for _, kind := range kinds {
		found, err := d.HasEntities(ctx, kind)
		if err != nil {
			return nil, err
		}
		if found {
			stored = append(stored, kind)
		}
	}
	return stored, nil
}
