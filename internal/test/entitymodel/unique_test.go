// SPDX-License-Identifier: Apache-2.0

package entitymodel

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// The history has no times of commits. A turn commits between its handler and the first evidence of it: its reply or
// its job. So there is a period in which an account certainly has a seat, within one in which it possibly does.

type period struct{ from, to time.Time }

var forever = time.Unix(1<<40, 0)

// holding is a seat, from the turn that takes it to the turn or the deletion that gives it up.
type holding struct {
	key               string
	seat              int
	certain, possible period
}

// committedBy returns the time of the first evidence that a turn has committed.
func (c *checker) committedBy(t Turn) time.Time {
	if reply, ok := c.replied[t.Op.ID]; ok {
		return earlier(reply, t.Recorded)
	}
	return t.Recorded
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }

// addHoldings replays the seats of a key. exists says that its last incarnation has not been deleted.
func (c *checker) addHoldings(key string, list []incarnation, exists bool, deletions []request) {
	for n, i := range list {
		var h holding
		release := func(notBefore, by time.Time) {
			if h.certain.to, h.possible.to = notBefore, by; h.seat > 0 {
				c.holdings = append(c.holdings, h)
			}
		}
		for _, t := range i {
			seat := t.Op.Seat
			if t.Op.Erase {
				seat = -1
			}
			if by := c.committedBy(t); seat != 0 && seat != h.seat {
				release(t.At, by)
				h = holding{key, seat, period{from: by}, period{from: t.At}}
			}
		}
		switch {
		case n < len(list)-1:
			deleted := c.deletedIn(i, deletions)
			release(deleted.from, earlier(deleted.to, c.committedBy(list[n+1][0])))
		case exists:
			release(forever, forever)
		default:
			deleted := c.deletedIn(i, deletions)
			release(deleted.from, deleted.to)
		}
	}
}

// deletedIn returns the period in which Kind.Delete has removed an incarnation.
func (c *checker) deletedIn(i incarnation, deletions []request) period {
	p := period{forever, forever}
	for _, d := range deletions {
		if d.key != i[0].Key || errors.Is(d.err, banyan.ErrNotDelivered) {
			continue
		}
		if d.err != nil {
			d.end = d.end.Add(lateDeletion)
		} else if d.began.After(i[0].At) {
			p.to = earlier(p.to, d.end)
		}
		if !d.end.Before(i.last().At) {
			p.from = earlier(p.from, d.began)
		}
	}
	return p
}

func (c *checker) checkSeats(ctx context.Context, requests []request) {
	owners := map[int]string{}
	for n, a := range c.holdings {
		if a.certain.to.Equal(forever) {
			owners[a.seat] = a.key
		}
		for _, b := range c.holdings[:n] {
			end := earlier(a.certain.to, b.certain.to)
			if a.seat == b.seat && a.key != b.key && a.certain.from.Before(end) && b.certain.from.Before(end) {
				c.fail("seat %d had two owners: %s in %v, and %s in %v", a.seat, a.key, a.certain, b.key, b.certain)
			}
		}
	}
	for _, q := range requests {
		if errors.Is(q.err, place.ErrTaken) && !slices.ContainsFunc(c.holdings, func(h holding) bool {
			return h.seat == q.op.Seat && h.key != q.key && !h.possible.from.After(q.end) && !h.possible.to.Before(q.began)
		}) {
			c.fail("%s of %s was refused seat %d, which no other account had in %v", q.op.ID, q.key, q.op.Seat, period{q.began, q.end})
		}
	}
	for seat := 1; seat <= seats; seat++ {
		if key, _, err := newer.bySeat.Find(ctx, seat); err != nil || key != owners[seat] {
			c.fail("Find of seat %d gave %q, %v; the model has %q", seat, key, err, owners[seat])
		}
	}
}

func (p period) String() string {
	const layout = "15:04:05.000"
	return p.from.Format(layout) + " to " + p.to.Format(layout)
}
