// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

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
	conflicts, err = banyan.Call(ctx, banyan.At[*agent](d.processName(), ""), m)
	if errors.Is(err, banyan.ErrTimeout) {
		if _, obstacle := directoryOf(banyan.NodeOf(ctx), d.name).state(); obstacle != nil {
			err = fmt.Errorf("%w: %v", err, obstacle)
		}
	}
	return conflicts, err
}

// writeOnOneNode is write for edits that all nodes make at the same time. If each applied them, the roster would keep a
// value from each. The edits must be safe to repeat. See reserve.go.
func (d *declaration) writeOnOneNode(ctx context.Context, m applyEdits) (conflicts []string, err error) {
	writer, obstacle := directoryOf(banyan.NodeOf(ctx), d.name).state()
	if obstacle != nil {
		return d.write(ctx, m)
	}
	to := banyan.At[*agent](d.processName(), writer)
	m.Digest = digestOf(m.Edits)
	if _, err := banyan.Call(ctx, to, applyEdits{Digest: m.Digest, Reserves: true}); err != nil {
		return d.write(ctx, m)
	}
	m.Edits, err = d.omitApplied(ctx, m.Edits)
	if err != nil {
		return nil, err
	}
	if writer != banyan.NodeOf(ctx).Name() {
		conflicts, err = banyan.Call(ctx, to, m)
		if err == nil {
			return conflicts, nil
		}
	}
	return d.write(ctx, m)
}

// omitApplied returns the edits whose result this node does not have yet.
func (d *declaration) omitApplied(ctx context.Context, edits []edit) ([]edit, error) {
	var keys []string
	for _, e := range edits {
		keys = append(keys, e.Key)
	}
	current, err := d.argsOf(ctx, keys)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(edits, func(e edit) bool {
		args := current[e.Key]
		if args == nil || e.New == nil {
			return args == nil && e.New == nil
		}
		return !bytes.Equal(args, e.Old) && d.same(args, e.New)
	}), nil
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
	return writeUntilApplied(ctx, d.write, func() ([]edit, error) {
		old, err := d.get(ctx, key)
		if err == nil && old == nil {
			err = ErrNotFound
		}
		return []edit{{Key: key, Old: old}}, err
	})
}

// sync reads the roster before it calls load. An edit of a key that has changed since is a conflict, so the result
// of a slow load does not overwrite a different one. A key that load maps to nil stays as it is.
func (d *declaration) sync(ctx context.Context, load func() (map[string][]byte, error)) error {
	return writeUntilApplied(ctx, d.writeOnOneNode, func() ([]edit, error) {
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
			if _, listed := wanted[key]; !listed {
				edits = append(edits, edit{Key: key, Old: l.args})
			}
		}
		for key, args := range wanted {
			if args == nil {
				continue
			}
			if old := current[key].args; old == nil || !d.same(old, args) {
				edits = append(edits, edit{key, old, args})
			}
		}
		return edits, nil
	})
}

type writeFunc func(context.Context, applyEdits) (conflicts []string, err error)

func writeUntilApplied(ctx context.Context, write writeFunc, plan func() ([]edit, error)) error {
	for try := 1; ; try++ {
		edits, err := plan()
		if err != nil || len(edits) == 0 {
			return err
		}
		conflicts, err := write(ctx, applyEdits{Edits: edits})
		if err != nil || len(conflicts) == 0 {
			return err
		}
		if try == maxConflicts {
			return fmt.Errorf("another writer keeps changing the key %.100q: try again", conflicts[0])
		}
	}
}
