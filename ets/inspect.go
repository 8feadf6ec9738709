// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/etstext"
)

// inspection reads the tables of a node without knowing their types, one table at a time. It has a process on that
// node, which exits when the inspection is closed, or is not used for a minute.
type inspection struct{ ref banyan.Ref[*inspector] }

const (
	inspectorName = "ets_inspector"
	idleInspector = 30 * time.Second
	pageRows      = 256
	skipRows      = 100_000 // in one turn
	pageBytes     = 1 << 20 // a page is sent when it has as much
	defaultBytes  = 4096
	mostBytes     = 64 << 10
)

// Inspect starts an inspection of a node; "" is the local one. The errors are those of banyan.SpawnAt.
func (internals) Inspect(ctx context.Context, node banyan.Atom) (inspection, error) {
	ref, err := banyan.SpawnAt[*inspector](ctx, node, inspectorName)
	if err != nil {
		return inspection{}, opError("inspect", "", err)
	}
	return inspection{ref}, nil
}

// Tables gives the statistics of all tables of the node, in no order.
func (i inspection) Tables(ctx context.Context) ([]Stats, error) {
	return banyan.Call(ctx, i.ref, askTables{})
}

// Rows calls f for the rows of a table until it returns false; what All promises holds, if nobody else uses the inspection
// meanwhile. Errors: ErrNoTable, ErrAccess if the table is private, ErrBounds.
func (i inspection) Rows(ctx context.Context, table banyan.Atom, w etstext.Window, f func(etstext.Row) bool) error {
	if _, err := banyan.Call(ctx, i.ref, openText{table, w.From, w.Before, w.Bytes}); err != nil {
		return err
	}
	for left := w.Skip; left > 0; left -= skipRows {
		if _, err := banyan.Call(ctx, i.ref, skipText{min(left, skipRows)}); err != nil {
			return err
		}
	}
	for {
		p, err := banyan.Call(ctx, i.ref, nextText{})
		if err != nil {
			return err
		}
		for _, r := range p.Rows {
			if !f(r) {
				return nil
			}
		}
		if !p.More {
			return nil
		}
	}
}

// Close ends it.
func (i inspection) Close(ctx context.Context) { _ = banyan.Cast(ctx, i.ref, closeText{}) } // it would end anyway

func init() {
	banyan.RegisterSpawn(inspectorName, newInspector)
	banyan.RegisterCall[askTables]("ets_tables")
	banyan.RegisterCall[openText]("ets_open")
	banyan.RegisterCall[nextText]("ets_next")
	banyan.RegisterCall[skipText]("ets_skip")
	banyan.RegisterCast[closeText]("ets_close")
	banyan.RegisterType[Stats]()
	banyan.RegisterType[etstext.Row]("{}")
	banyan.RegisterType[textPage]("{}")
	banyan.RegisterError("ets.access", ErrAccess)
	banyan.RegisterError("ets.bounds", ErrBounds)
}

// inspector is that process's state.
type inspector struct {
	open  textReader // nil: nothing is being read
	quiet bool       // nobody has asked since the last tick
}

func newInspector(_ context.Context, self *banyan.Self) (*inspector, error) {
	self.Every(idleInspector, tick{})
	return &inspector{}, nil
}

// Info ends it when nobody has asked for long.
func (i *inspector) Info(self *banyan.Self, m any) error { //lint:any the runtime's messages
	if _, ok := m.(tick); ok && i.quiet {
		self.Stop(banyan.ErrNormal)
	}
	i.quiet = true
	return nil
}

type closeText struct{}

// Cast ends it.
func (closeText) Cast(_ *inspector, self *banyan.Self) error {
	self.Stop(banyan.ErrNormal)
	return nil
}

type askTables struct{}

// Call gives the tables of the node.
func (askTables) Call(i *inspector, self *banyan.Self) ([]Stats, error) {
	i.quiet = false
	if _, ok := self.Node().Whereis(keeperName); !ok {
		return nil, nil // no table was ever made here
	}
	return Tables(self.Node())
}

type openText struct {
	Table        banyan.Atom
	From, Before string
	Bytes        int
}

// Call begins to read a table.
func (m openText) Call(i *inspector, self *banyan.Self) (ok bool, err error) {
	i.quiet = false
	i.open = nil
	if _, ok := self.Node().Whereis(keeperName); !ok {
		return false, ErrNoTable
	}
	w, err := caller(self)
	if err != nil {
		return false, err
	}
	e, err := w.find(m.Table)
	switch {
	case err != nil:
		return false, err
	case e.access == Private:
		return false, fmt.Errorf("%w: the table is private", ErrAccess)
	}
	if m.Bytes <= 0 {
		m.Bytes = defaultBytes
	}
	i.open, err = e.table.text(m.From, m.Before, min(m.Bytes, mostBytes))
	return err == nil, err
}

type skipText struct{ Rows int }

// Call passes over rows without printing them.
func (m skipText) Call(i *inspector, _ *banyan.Self) (ok bool, _ error) {
	i.quiet = false
	if i.open == nil {
		return false, ErrNoTable
	}
	for range min(m.Rows, skipRows) {
		if more, err := i.open.advance(); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

type nextText struct{}

type textPage struct {
	Rows []etstext.Row
	More bool
}

// Call gives the next rows.
func (nextText) Call(i *inspector, self *banyan.Self) (p textPage, err error) {
	i.quiet = false
	if i.open == nil {
		return p, ErrNoTable
	}
	for bytes := 0; len(p.Rows) < pageRows && bytes < pageBytes; {
		more, err := i.open.advance()
		if err != nil || !more {
			i.open = nil
			return p, err
		}
		r := i.open.row()
		p.Rows = append(p.Rows, r)
		bytes += len(r.Key) + len(r.Value)
	}
	p.More = true
	return p, nil
}
