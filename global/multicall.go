// SPDX-License-Identifier: Apache-2.0

package global

import (
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
)

// answerWithin bounds the wait for the name server of another node. Each answers at once; a node that is gone ends the wait
// when its link does.
const answerWithin = 2 * time.Minute

// askAll calls the name servers of nodes, in the name of the process that holds the locks, and gives what they
// answered. Who has no room for the moment is asked again: the request may be made twice. Nodes without a link are left
// out: asking must not bring a node back that was parted from. One that has a link and does not answer in all that time
// is parted from, and silent is true: it must not be passed by, nor may the cluster wait for it for ever.
func askAll(self *banyan.Self, nodes []atom, request any) (answers map[atom]any, silent bool) {
	answers = make(map[atom]any, len(nodes))
	left := slices.Compact(slices.Sorted(slices.Values(nodes)))
	until := time.Now().Add(answerWithin)
	for times := 0; ; times++ {
		if left = askOnce(self, left, request, time.Until(until), answers); len(left) == 0 {
			return answers, false
		}
		if err := pause(self, again(times)); err != nil {
			return answers, true
		}
		if time.Now().Before(until) {
			continue
		}
		for _, node := range left {
			if err := tellServer(self, anewNote{node}); err != nil {
				return answers, true
			}
		}
		return answers, true
	}
}

// askOnce notes the answers; it returns the nodes that are to be asked again.
func askOnce(self *banyan.Self, nodes []atom, request any, within time.Duration, answers map[atom]any) (left []atom) {
	refs := make([]banyan.Ref[banyan.Foreign], 0, len(nodes))
	for _, n := range nodes {
		if ref, err := banyan.At[banyan.Foreign](serverName, n).Resolve(self); err == nil {
			refs = append(refs, ref)
		}
	}
	ctx := banyan.NoWait(banyan.Within(self, within)) // a link that is full must not hold up the others
	for r := range banyan.CallAll(ctx, banyan.Refs(refs...), banyan.Ask[any]{Term: request}) {
		switch {
		case r.Err == nil:
			answers[r.From.Node] = r.Value
		case noRoom(r.Err), errors.Is(r.Err, banyan.ErrTimeout):
			left = append(left, r.From.Node)
		}
	}
	return left
}

// setLock takes a lock on nodes; if one refuses it is given back where it was granted.
func setLock(self *banyan.Self, lock etf.Tuple, nodes []atom) bool {
	if len(nodes) == 0 {
		return true
	}
	answers, silent := askAll(self, nodes, etf.Tuple{atom("set_lock"), lock})
	var granted []atom
	for n, v := range answers {
		if isTrue(v) {
			granted = append(granted, n)
		}
	}
	if len(granted) == len(answers) && !silent {
		return true
	}
	delLock(self, lock, granted) // of the silent ones the link ends
	return false
}

// linked reports whether there are links to all nodes. One that is known has none for a moment, until it is connected or
// forgotten: what is decided must not pass it by.
func linked(self *banyan.Self, nodes []atom) bool {
	visible := sharing(self.Node())
	return !slices.ContainsFunc(nodes, func(n atom) bool { return n != self.Node().Name() && !slices.Contains(visible, n) })
}

// delLock gives a lock back.
func delLock(self *banyan.Self, lock etf.Tuple, nodes []atom) {
	if len(nodes) > 0 {
		askAll(self, nodes, etf.Tuple{atom("del_lock"), lock})
	}
}
