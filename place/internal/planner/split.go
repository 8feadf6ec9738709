// SPDX-License-Identifier: Apache-2.0

package planner

// SplitStep is how far this planner has come with the split of a shard.
type SplitStep uint8

// The steps of a split, in order.
const (
	splitIdle SplitStep = iota
	splitBusy           // a goroutine works on it
	SplitCopied
	SplitFinished
	SplitDropped
)

// splitsAtOnce is how many shards are copied, or dropped, at a time.
const splitsAtOnce = 2

// Reshard calls start for the steps of splits that are due, and returns the rows to store. busy says that work is
// left. The caller sets Child.Step to the step when that has succeeded.
func (s *Tree) Reshard(see *View, start func(c *Child, into int, step SplitStep)) (changes []Change, busy bool) {
	into := s.Head.Into
	if into == 0 {
		return nil, false
	}
	free := splitsAtOnce
	if see.Busy {
		free = 1
	}
	for _, c := range s.Children {
		if c.Step != splitIdle && c.Step != SplitDropped && (c.Step != SplitFinished || c.Row.Rest != RestSplit) {
			free--
		}
	}
	for _, c := range s.Children {
		busy = busy || c.Row.Rest != RestSplit && c.Part.Of < into
		switch {
		case c.Step == splitBusy || c.Step == SplitDropped:
		case c.Row.Rest == RestSplitting && c.Step == SplitFinished:
			return s.replace(c), true
		case c.Row.Rest == RestSplitting:
			if !c.MayRun() {
				c.Step = splitBusy
				start(c, c.Row.Into, SplitFinished)
			}
		case c.Step == SplitCopied:
			if row := c.Row; s.Running(c) && c.wanted() {
				row.Rest, row.Into = RestSplitting, into
				changes = append(changes, Change{c, row})
			}
		case free <= 0:
		case c.Row.Rest == RestSplit:
			free--
			c.Step = splitBusy
			start(c, c.Row.Into, SplitDropped)
		case c.Part.Of < into:
			free--
			c.Step = splitBusy
			start(c, into, SplitCopied)
		}
	}
	return changes, busy
}

// replace retires a shard whose split has finished. Its successors count as stopped on its node, so that they start
// there with higher tokens, and fetch the casts that it has left.
func (s *Tree) replace(c *Child) []Change {
	changes := []Change{{c, TreeRow{Token: c.Row.Token, Rest: RestSplit, Into: c.Row.Into}}}
	for _, next := range s.addSuccessors(c, nil) {
		next.process = halted
		changes = append(changes, Change{next, TreeRow{Node: c.Row.Node, Agent: c.Row.Agent, Token: c.Row.Token, Round: c.Row.Round, Again: true}})
	}
	return changes
}

// addSuccessors adds the shards that replace c, with their stored rows.
func (s *Tree) addSuccessors(c *Child, rows map[string]TreeRow) (list []*Child) {
	for _, p := range c.Part.Successors(c.Row.Into) {
		id := s.t.ShardID(p, len(s.t.Children[0].IDs))
		next := &Child{ID: id, Part: p, Row: rows[id]}
		s.Children, s.byID[id], list = append(s.Children, next), next, append(list, next)
	}
	return list
}
