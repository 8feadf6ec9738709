// SPDX-License-Identifier: Apache-2.0

package entitymodel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
)

// checker compares the history with the model.
type checker struct {
	problems []string
	byID     map[string]Turn
	replied  map[string]time.Time // by id: when a call has succeeded
	holdings []holding
}

func (c *checker) fail(format string, args ...any) { //lint:any for Sprintf
	c.problems = append(c.problems, fmt.Sprintf(format, args...))
}

// incarnation is the turns of a key between two deletions, in order.
type incarnation []Turn

func (i incarnation) last() Turn { return i[len(i)-1] }

// state is what the model has for a key.
type state struct {
	result Result
	items  map[int]int
}

func (r *run) check() []string {
	history.Lock()
	turns := slices.Collect(maps.Values(history.byJob))
	history.Unlock()
	r.mu.Lock()
	reads, watched := slices.Clone(r.reads), maps.Clone(r.watched)
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(r.c.On(0), 20*time.Second)
	defer cancel()

	c := &checker{byID: map[string]Turn{}, replied: map[string]time.Time{}}
	for _, q := range r.requests {
		if q.err == nil && !q.posted {
			c.replied[q.op.ID] = q.end
		}
	}
	model := map[string]state{}
	for key, list := range c.group(turns) {
		if !strings.HasPrefix(key, "k") {
			c.replay(list[0], true)
			continue
		}
		stored, err := newer.peek(ctx, key)
		for n, i := range list {
			current := n == len(list)-1 && !i.last().Op.Erase && stored != nil
			if s := c.replay(i, current); current {
				model[key] = s
			}
		}
		c.checkDeletions(key, list, stored != nil, r.deletions)
		c.addHoldings(key, list, stored != nil, r.deletions)
		r.checkLog(ctx, c, key, list, model[key].result)
		var got state
		if stored != nil {
			got.result = stored.result()
			got.items, _ = stored.items()
		}
		if want := model[key]; err != nil || got.result != want.result || !maps.Equal(got.items, want.items) {
			c.fail("Peek of %s gave %v, %v; the model has %v", key, got, err, want)
		}
	}
	c.checkRequests(r.requests)
	c.checkSeats(ctx, r.requests)
	c.checkReads(turns, reads)
	for key, seen := range watched {
		if seen != model[key].result {
			c.fail("the watcher of %s stays at %v; the model has %v", key, seen, model[key].result)
		}
	}
	c.checkQueries(ctx, model)
	return c.problems
}

// group returns the incarnations of each key, in order.
func (c *checker) group(turns []Turn) map[string][]incarnation {
	slices.SortFunc(turns, func(a, b Turn) int { return cmp.Or(a.Result.Turns-b.Result.Turns, a.At.Compare(b.At)) })
	byKey := map[string][]incarnation{}
	for _, t := range turns {
		if first, twice := c.byID[t.Op.ID]; twice {
			c.fail("%s took effect twice: %v and %v", t.Op.ID, first, t)
		}
		c.byID[t.Op.ID] = t
		list := byKey[t.Key]
		if n := slices.IndexFunc(list, func(i incarnation) bool { return i[0].Result.Incarnation == t.Result.Incarnation }); n >= 0 {
			list[n] = append(list[n], t)
		} else {
			byKey[t.Key] = append(list, incarnation{t})
		}
	}
	for _, list := range byKey { // several can begin at one instant of virtual time
		slices.SortStableFunc(list, func(a, b incarnation) int {
			return cmp.Or(a[0].At.Compare(b[0].At), a.last().At.Compare(b.last().At), order(!a.last().Op.Erase)-order(!b.last().Op.Erase))
		})
	}
	return byKey
}

func order(later bool) int {
	if later {
		return 1
	}
	return 0
}

// replay checks the turns of an incarnation, and returns its last state. current says that it has not been deleted.
func (c *checker) replay(i incarnation, current bool) state {
	s := state{i.last().Result, map[int]int{}}
	lastPost := map[read]int{} // by the sender's key and incarnation
	for n, t := range i {
		op := t.Op
		if t.Result.Turns != n+1 || op.Erase && n != len(i)-1 {
			c.fail("the history of %s forks or has a gap at %v", t.Key, t)
			break
		}
		c.checkTurn(t, current)
		if from := (read{op.From, Result{Incarnation: op.FromResult.Incarnation}}); op.From != "" && !op.Delay {
			if op.FromResult.Turns <= lastPost[from] {
				c.fail("post %v came after that of turn %d", t, lastPost[from])
			}
			lastPost[from] = op.FromResult.Turns
		}
		if !strings.HasPrefix(t.Key, "k") {
			continue
		}
		if s.items[op.Slot] = op.Value; op.Value < 0 {
			clear(s.items)
		} else if op.Value == 0 {
			delete(s.items, op.Slot)
		}
		sum := 0
		for _, v := range s.items {
			sum += v
		}
		if sum != t.Result.Sum {
			c.fail("after %v the model has the sum %d", t, sum)
			break
		}
	}
	return s
}

// checkTurn checks what a committed turn has caused, and what has caused it.
func (c *checker) checkTurn(t Turn, current bool) {
	op := t.Op
	for suffix, owed := range map[string]bool{postSuffix: op.To != "", reminderSuffix: op.Remind && current, paymentSuffix: op.Pay} {
		if _, done := c.byID[op.ID+suffix]; owed && !done {
			c.fail("%s was lost: %v", op.ID+suffix, t)
		}
	}
	cause, committed := c.byID[op.ID[:len(op.ID)-1]]
	switch {
	case op.Fail:
		c.fail("the failed turn %s has committed", op.ID)
	case strings.HasSuffix(op.ID, postSuffix) && (!committed || cause.Result != op.FromResult):
		c.fail("post %v came from a turn that did not commit", t)
	case strings.HasSuffix(op.ID, reminderSuffix) && (!committed || cause.Result.Incarnation != t.Result.Incarnation):
		c.fail("reminder %v came from a turn that did not commit, or from before a deletion", t)
	case t.At.Before(op.Due):
		c.fail("reminder %v fired early", t)
	}
}

// lateDeletion is how long after its caller has given up a deletion may still happen.
const lateDeletion = 15 * time.Second

// checkDeletions checks that each call of Kind.Delete has removed at most one incarnation, while it was under way, and
// that none has survived an acknowledged call.
func (c *checker) checkDeletions(key string, list []incarnation, exists bool, all []request) {
	var unused []request
	for _, d := range all {
		if d.key != key || errors.Is(d.err, banyan.ErrNotDelivered) {
			continue
		}
		if d.err != nil {
			d.end = d.end.Add(lateDeletion)
		}
		unused = append(unused, d)
		for n, i := range list {
			survives := i.last().At.After(d.end) || exists && n == len(list)-1
			if d.err == nil && i[0].At.Before(d.began) && survives {
				c.fail("%s of %s has survived an acknowledged deletion", i[0].Result.Incarnation, key)
			}
		}
	}
	slices.SortFunc(unused, func(a, b request) int { return a.end.Compare(b.end) })
	for n, i := range list {
		newest := n == len(list)-1
		if i.last().Op.Erase || newest && exists {
			continue
		}
		match := slices.IndexFunc(unused, func(d request) bool {
			return !d.end.Before(i.last().At) && (newest || !d.began.After(list[n+1][0].At))
		})
		if match < 0 {
			c.fail("%s has lost its state after %v, and no deletion explains that", key, i.last())
			return
		}
		unused = slices.Delete(unused, match, match+1)
	}
}

func (c *checker) checkRequests(requests []request) {
	for _, q := range requests {
		switch t, done := c.byID[q.op.ID]; {
		case q.err == nil && (!done || !q.posted && t.Result != q.result):
			c.fail("%s was acknowledged with %v, and the history has %v", q.op.ID, q.result, t)
		case done && (isRefusal(q.err) || errors.Is(q.err, banyan.ErrNotDelivered)):
			c.fail("%s took effect, but failed with %v", q.op.ID, q.err)
		}
	}
}

func (c *checker) checkReads(turns []Turn, reads []read) {
	committed := map[read]bool{}
	for _, t := range turns {
		committed[read{t.Key, t.Result}] = true
	}
	for _, r := range reads {
		if !committed[r] {
			c.fail("a read saw %v, which was never committed", r)
		}
	}
}

func (c *checker) checkQueries(ctx context.Context, model map[string]state) {
	want, got := map[string]int{}, map[string]int{}
	for key, s := range model {
		if len(s.items) > 0 {
			want[key] = s.result.Sum
		}
	}
	for hit, err := range bySum.From(ctx, math.MinInt) {
		if _, twice := got[hit.Key]; err != nil || twice {
			c.fail("the index gave %v, %v", hit, err)
		}
		got[hit.Key] = hit.Value
	}
	if !maps.Equal(got, want) {
		c.fail("the index has %v; the model has %v", got, want)
	}
	var listed []string
	for key := range newer.kind.Keys(ctx, "") {
		listed = append(listed, key)
	}
	if n, err := newer.kind.Count(ctx); err != nil || n != len(model) || !slices.Equal(listed, slices.Sorted(maps.Keys(model))) {
		c.fail("Count gave %d, %v, and Keys %v; the model has %d keys", n, err, listed, len(model))
	}
}
