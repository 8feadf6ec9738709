// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/state"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/backupfile"
)

func init() {
	banyan.RegisterCall[changesCall]("%banyan_db_changes")
	banyan.RegisterCall[getManyCall]("%banyan_db_get_many")
}

// trackedView is a view that can tell what has changed since an earlier one.
type trackedView interface {
	changes(ctx context.Context, since state.Mark) state.Changed
	// getMany is get for the first keys, and at least for one.
	getMany(ctx context.Context, keys [][]byte) ([]farRow, error)
}

func (v *localView) changes(_ context.Context, since state.Mark) state.Changed {
	return v.on.state.Changes(v.group, since, v.at(), func(key []byte) bool {
		table, ok := txn.TableOf(key)
		return ok && table >= firstTable
	})
}

func (v *localView) getMany(ctx context.Context, keys [][]byte) (rows []farRow, _ error) {
	for size := 0; len(rows) < min(len(keys), pageRows) && size < backupfile.FrameBytes; {
		r, err := v.get(ctx, keys[len(rows)])
		if err != nil {
			return nil, err
		}
		rows, size = append(rows, farRow{Value: r.value, Version: r.version}), size+r.size()
	}
	return rows, nil
}

func (v *farView) changes(ctx context.Context, since state.Mark) state.Changed {
	c, err := callPeer(ctx, v.s.m, v.node, changesCall{v.id, since})
	if err != nil { // too many keys for a message: the caller reads all rows
		return state.Changed{}
	}
	return c
}

func (v *farView) getMany(ctx context.Context, keys [][]byte) ([]farRow, error) {
	a, err := read(ctx, v, getManyCall{v.id, keys[:min(len(keys), pageRows)]})
	if err != nil || len(a.Runs) != 1 || len(a.Runs[0].Rows) == 0 {
		return nil, errors.Join(errViewOver, err)
	}
	return a.Runs[0].Rows, nil
}

type changesCall struct {
	View  uint64
	Since state.Mark
}

// Call implements banyan.Query.
func (q changesCall) Call(d *rpcServer, self *banyan.Self) (state.Changed, error) {
	v := d.m.kept(q.View)
	if v == nil {
		return state.Changed{}, errViewOver
	}
	defer d.m.putBack(q.View, v)
	return v.changes(self, q.Since), nil
}

type getManyCall struct {
	View uint64
	Keys [][]byte
}

// Call implements banyan.Query.
func (q getManyCall) Call(d *rpcServer, self *banyan.Self) (rowsAnswer, error) {
	v := d.m.kept(q.View)
	if v == nil {
		return rowsAnswer{Over: true}, nil
	}
	defer d.m.putBack(q.View, v)
	rows, err := v.getMany(self, q.Keys)
	return rowsAnswer{Runs: []farRun{{Rows: rows}}}, err
}
