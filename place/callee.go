// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// A rerun of a turn may find its destination under another PID. So a call by Ref or registered name is identified by
// the name of the placed process behind it, for which the caller asks that process's node.

func init() {
	banyan.RegisterCall[calleeQuery]("") // they may get fields
	banyan.RegisterType[callee]("#{}")
}

// callee is what the caller of a placed process must know to stamp a call. It is zero for other processes.
type callee struct {
	Name          string
	Saved         bool
	Receipts      bool
	Transactional bool
}

func (t target) callee() callee {
	return callee{t.name(), t.d.saving != unsaved, t.hasRows(), t.d.saving == transactional}
}

// callees is what a node has learned about the destinations of nested calls.
type callees struct {
	states sync.Map // reflect.Type to placedState

	mu    sync.Mutex
	byPID map[banyan.PID]callee // of other nodes; at most maxKnown
}

// placedState says whether the handlers for a type of state can belong to a placed process, and to a saved one.
type placedState struct{ placed, saved bool }

func (p *Placer) placesState(handles reflect.Type) (is placedState) {
	if handles == nil {
		return is
	}
	if known, ok := p.callees.states.Load(handles); ok {
		return known.(placedState)
	}
	for d := range p.declarations {
		if d.state != nil && !d.isShard && d.state.AssignableTo(handles) {
			is = placedState{true, is.saved || d.saving != unsaved}
		}
	}
	p.callees.states.Store(handles, is)
	return is
}

// declarations yields those of the node's singletons, kinds and children of trees.
func (p *Placer) declarations(yield func(*declaration) bool) {
	for d := range p.slots {
		if !yield(d) {
			return
		}
	}
	for k := range p.kinds {
		if !yield(k.d) {
			return
		}
	}
	for t := range p.trees {
		for _, c := range t.children {
			if !yield(c.typed()) {
				return
			}
		}
	}
}

// mayBePlaced rules out most other servers without asking their node.
func (p *Placer) mayBePlaced(to turn.Address) bool {
	if to.State != nil {
		return to.PID.Node == p.node.Name() || p.placesState(to.State).placed
	}
	_, member := p.cluster.Member(to.PID.Node)
	return member && (to.Name == "" || strings.HasPrefix(string(to.Name), registeredName("")))
}

// identify returns the placed process at an address.
func (p *Placer) identify(ctx context.Context, to turn.Address, deadline time.Time) (callee, error) {
	if d := p.declaredAs(to.Name); d != nil { // it need not be running now
		return target{p: p, d: d}.callee(), nil
	}
	m := calleeQuery{to.PID, to.Name}
	if to.PID.Node == p.node.Name() {
		return m.find(p), nil
	}
	known := &p.callees
	known.mu.Lock()
	who, ok := known.byPID[to.PID]
	known.mu.Unlock()
	if ok {
		return who, nil
	}
	who, err := banyan.Call(ctx, At(to.PID.Node).at, m, banyan.Timeout(time.Until(deadline)))
	switch {
	case errors.Is(err, banyan.ErrNoProcess): // no placer
		return callee{}, nil
	case err != nil:
		return who, fmt.Errorf("place: identify the destination: %w", err)
	case to.Name == "":
		known.mu.Lock()
		defer known.mu.Unlock()
		if known.byPID == nil || len(known.byPID) >= maxKnown {
			known.byPID = map[banyan.PID]callee{}
		}
		known.byPID[to.PID] = who
	}
	return who, nil
}

// declaredAs returns the singleton or child of a tree that has a registered name, or nil.
func (p *Placer) declaredAs(registered banyan.Atom) *declaration {
	name, ok := strings.CutPrefix(string(registered), registeredName(""))
	if !ok {
		return nil
	}
	if s := p.slotNamed(name); s != nil {
		return s.d
	}
	if t, id, ok := p.treeOf(name); ok && p.trees[t].children[id] != nil {
		return p.trees[t].children[id].d
	}
	return nil
}

type calleeQuery struct {
	PID  banyan.PID
	Name banyan.Atom
}

func (m calleeQuery) Call(s *remoteServer, _ *banyan.Self) (callee, error) { return m.find(s.p), nil }

func (m calleeQuery) find(p *Placer) callee {
	if m.Name != "" {
		m.PID, _ = p.node.Whereis(m.Name)
	}
	if a := p.placed.get(m.PID); a != nil && !a.d.isShard {
		return a.asTarget().callee()
	}
	return callee{}
}
