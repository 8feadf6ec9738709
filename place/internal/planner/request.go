// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"errors"
	"strings"

	"github.com/banyan-go/banyan"
)

// Stop returns the changes that stop the named children, or with "" the tree.
func (s *Tree) Stop(name string) []Change {
	if head := s.Head; name == "" {
		head.Rest = RestStopped
		return []Change{HeadChange(head)}
	}
	return s.alter(name, func(r *TreeRow) { r.Rest = RestStopped })
}

// Restart is like Stop. It fails for children of a tree that does not run.
func (s *Tree) Restart(name string) (changes []Change, _ error) {
	if head := s.Head; name == "" {
		head.Rest, head.Round = RestNone, head.Round+1
		changes = append(changes, HeadChange(head))
	} else if head.Rest != RestNone {
		return nil, errors.New(RestText(head.Rest))
	}
	return append(changes, s.alter(name, func(r *TreeRow) { r.Rest, r.Again = RestNone, r.Node != "" })...), nil
}

// Move returns the changes that move the named children to a node.
func (s *Tree) Move(name string, to banyan.Atom) []Change {
	return s.alter(name, func(r *TreeRow) {
		switch {
		case r.Node != to, r.Again: // its next placement clears To
			r.To = to
		default: // this cancels a move that has not begun
			r.To = ""
		}
	})
}

func (s *Tree) alter(name string, edit func(*TreeRow)) (changes []Change) {
	for _, c := range s.Named(name) {
		if change := c.with(edit); change.Row != c.Row {
			changes = append(changes, change)
		}
	}
	return changes
}

func (c *Child) with(edit func(*TreeRow)) Change {
	row := c.Row
	edit(&row)
	return Change{c, row}
}

// Child returns the child with an ID, or nil.
func (s *Tree) Child(id string) *Child { return s.byID[id] }

// Named are the children that somebody means.
func (s *Tree) Named(name string) (list []*Child) {
	for _, c := range s.Children {
		if c.Row.Rest < RestSplitting && (name == "" || c.ID == name || strings.HasPrefix(c.ID, name+"/")) {
			list = append(list, c)
		}
	}
	return list
}

// Running reports whether a child runs as it is to.
func (s *Tree) Running(c *Child) bool { return s.placed(c) && c.process == started }

// Text says how a child is.
func (s *Tree) Text(c *Child) string {
	switch {
	case s.Head.Rest != RestNone:
		return "the tree does not run: " + RestText(s.Head.Rest)
	case c.Row.Rest != RestNone:
		return RestText(c.Row.Rest)
	case s.Running(c):
		return "it runs"
	case c.nowhere:
		return "no node is eligible to run it"
	case c.MayRun() && !s.placed(c):
		return "it is being restarted"
	case c.Row.Node == "" || !s.placed(c):
		return "it waits for those that start before it"
	}
	return "it is being started"
}

// Homeless gives a child that no node may have, and how many there are.
func (s *Tree) Homeless() (first *Child, n int) {
	for _, c := range s.Children {
		if c.nowhere && c.wanted() && !s.placed(c) {
			n++
			if first == nil {
				first = c
			}
		}
	}
	return first, n
}

// Count returns how many children should run, how many do, and how many of those each node has.
func (s *Tree) Count() (all, run int, on map[banyan.Atom]int) {
	on = map[banyan.Atom]int{}
	for _, c := range s.Children {
		if c.wanted() {
			all++
		}
		if c.process == started {
			run++
			on[c.Row.Node]++
		}
	}
	return all, run, on
}

// Explain compares the nodes as places for a child.
func (s *Tree) Explain(see *View, c *Child) []Row {
	members, processes, _ := s.question(see, nil, c)
	return Explain(members, processes, c.ID)
}

// Orders returns the last order for each child, for a node that has joined.
func (s *Tree) Orders() (list []Order) {
	for _, c := range s.Children {
		if c.order.Child != "" {
			list = append(list, c.order)
		}
	}
	return list
}
