// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan"
)

// maxConflicts bounds how often a write is repeated because another writer has changed its keys.
const maxConflicts = 10

func (d *declaration) directory(ctx context.Context) (*directory, error) {
	node := banyan.NodeOf(ctx)
	if node == nil {
		return nil, banyan.ErrNoNode
	}
	return directoryOf(node, d.name), nil
}

func (d *declaration) get(ctx context.Context, key string) ([]byte, error) {
	dir, err := d.directory(ctx)
	if err != nil {
		return nil, err
	}
	return dir.get(bounded(ctx), key)
}

func (d *declaration) snapshot(ctx context.Context) (map[string]location, error) {
	dir, err := d.directory(ctx)
	if err != nil {
		return nil, err
	}
	return dir.snapshot(bounded(ctx))
}

func (d *declaration) write(ctx context.Context, m applyEdits) (conflicts []string, err error) {
	return banyan.Call(ctx, banyan.At[*agent](d.processName(), ""), m)
}

func (d *declaration) add(ctx context.Context, key string, args reflect.Value) error {
	data, err := d.encode(key, args)
	if err != nil {
		return err
	}
	if _, err := d.get(ctx, key); err != nil {
		return err
	}
	conflicts, err := d.write(ctx, applyEdits{Edits: []edit{{Key: key, New: data}}, Exclusive: true})
	if len(conflicts) > 0 {
		return ErrExists
	}
	return err
}

func (d *declaration) remove(ctx context.Context, key string) error {
	if err := checkKey(key); err != nil {
		return err
	}
	return d.writeUntilApplied(ctx, func() ([]edit, error) {
		old, err := d.get(ctx, key)
		if err == nil && old == nil {
			err = ErrNotFound
		}
		return []edit{{Key: key, Old: old}}, err
	})
}

// sync reads the roster before it calls load. A key that changes after that is a conflict, so the result of a slow
// load does not overwrite that of a later one.
func (d *declaration) sync(ctx context.Context, load func() (map[string][]byte, error)) error {
	return d.writeUntilApplied(ctx, func() ([]edit, error) {
		current, err := d.snapshot(ctx)
		if err != nil {
			return nil, err
		}
		wanted, err := load()
		if err != nil {
			return nil, err
		}
		var edits []edit
		for key, l := range current {
			if wanted[key] == nil {
				edits = append(edits, edit{Key: key, Old: l.args})
			}
		}
		for key, args := range wanted {
			if old := current[key].args; old == nil || !d.same(old, args) {
				edits = append(edits, edit{key, old, args})
			}
		}
		return edits, nil
	})
}

func (d *declaration) writeUntilApplied(ctx context.Context, plan func() ([]edit, error)) error {
	for try := 1; ; try++ {
		edits, err := plan()
		if err != nil || len(edits) == 0 {
			return err
		}
		conflicts, err := d.write(ctx, applyEdits{Edits: edits})
		if err != nil || len(conflicts) == 0 {
			return err
		}
		if try == maxConflicts {
			return fmt.Errorf("another writer keeps changing the key %.100q: try again", conflicts[0])
		}
	}
}
