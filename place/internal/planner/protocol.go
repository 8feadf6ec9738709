// SPDX-License-Identifier: Apache-2.0

package planner

import "github.com/banyan-go/banyan"

// TreeRow is what is stored of a child: the only place where it may run, and by which token. It may get fields.
type TreeRow struct {
	Node  banyan.Atom // "": none yet
	Agent uint64      // the token of its agent
	Token uint64      // the child's own, which only rises; of the tree: its planner's
	Round uint64      // of the tree, in which it got this place
	Again bool        // restart the child
	Rest  int         // why it is not to run; 0: it is
	To    banyan.Atom // the node that somebody has asked for
	From  banyan.Atom // the node that had it before, if that has stopped it in order
	// Before are other nodes that had it, with spaces between them, the last one at the end: none that came after them
	// has started it, so what was left for it may be there still.
	Before string
	// Into is the number of shards for which a shard is split; of the tree, the last one that was asked for.
	Into int `etf:",omitempty"`
}

// Why a child, or the tree, is not to run.
const (
	RestNone      = iota
	RestEnded     // it exited, and needs no restart
	RestStopped   // somebody has stopped it
	RestFailed    // of the tree: more restarts than allowed; it goes on after a pause
	RestSplitting // of a shard: it stops, and its rows go to its successors
	RestSplit     // of a shard: its successors have replaced it
)

// RestText describes a value of TreeRow.Rest.
func RestText(rest int) string {
	switch rest {
	case RestEnded:
		return "it has exited"
	case RestStopped:
		return "it was stopped manually; Restart starts it again"
	case RestSplitting:
		return "it is being split"
	case RestSplit:
		return "it has been split into other shards"
	case RestFailed:
		return "it was restarted too often, and is backing off"
	}
	return "it is to run"
}

// Order is what is to be with one child. It runs on that node if Run is true, and nowhere else in any case.
type Order struct {
	Child        string
	Node         banyan.Atom
	Agent, Token uint64
	Round        uint64
	Run          bool
	Rest         int         // why it does not run: see TreeRow
	From         banyan.Atom // likewise
	Before       string      // likewise
	Into         int         `etf:",omitempty"` // likewise
}

// About returns the ID of the child.
func (o Order) About() string { return o.Child }

// Status is how one child is.
type Status struct {
	Child string
	Token uint64
	State int
	Why   string
	Lost  string // with childStopped: why changes to its state were lost
}

// About returns the ID of the child.
func (s Status) About() string { return s.Child }

// How a child is.
const (
	ChildStarted = iota + 1
	ChildStopped // as it was told to
	ChildEnded   // it exited, and needs no restart
	ChildCrashed // and others are to be restarted with it
	ChildFailed  // more often than the tree allows
	ChildUnknown // the node's program has no such child
)
