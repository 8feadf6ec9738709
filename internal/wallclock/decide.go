// SPDX-License-Identifier: Apache-2.0

package wallclock

import (
	"cmp"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
)

const (
	// Tolerance is how far a machine's clock may be from the cluster's time.
	Tolerance = 5 * time.Second
	// readmitAt is how close a clock that was wrong must come, so that one at the limit does not keep moving shards.
	readmitAt = Tolerance - time.Second

	// serverSupport makes the database server count for more than all nodes.
	serverSupport = 1 << 20
	// maxOffset keeps sums of offsets from overflowing.
	maxOffset = 100 * 365 * 24 * time.Hour
)

func bounded(d time.Duration) time.Duration { return min(max(d, -maxOffset), maxOffset) }

// Offset is how far a clock is ahead of the deciding node's time.
type Offset struct{ By, Error time.Duration }

// Near reports whether two clocks may be within the tolerance. A slow measurement therefore proves no clock wrong.
func (o Offset) Near(other Offset) bool { return o.within(other, Tolerance) }

func (o Offset) within(other Offset, limit time.Duration) bool {
	return (o.By - other.By).Abs() <= limit+o.Error+other.Error
}

// Offsets returns the offsets of the sample's two times from the node's time in now.
func (s Sample) Offsets(now Snapshot) (machine, node Offset) {
	then := now.Time.Add(s.At.Sub(now.At))
	return Offset{bounded(s.Machine.Sub(then)), s.Error}, Offset{bounded(s.Time.Sub(then)), s.Error}
}

// Reading is what is known of one node's clocks.
type Reading struct {
	Machine, Time Offset
	// Support is the largest number of clocks that have agreed with Time. It is 0 before the node's first decision.
	Support int
	// Wrong is the node's last verdict on itself.
	Wrong bool
}

// View is the input of a decision.
type View struct {
	// Nodes has the deciding node first, and then the reachable ones that have answered.
	Nodes []Reading
	// Absent has the machines of nodes that have recently become unreachable. They can only confirm a time.
	Absent []Offset
	// Server is the database server's clock, or nil.
	Server *Offset
}

// Verdict is the result of a decision.
type Verdict struct {
	// Time is the cluster's time, and Support the next value of Reading.Support.
	Time    Offset
	Support int
	// Wrong says for each of View.Nodes whether its machine is far from Time.
	Wrong []bool
	// Agreed says that the wrong nodes can be stopped, and that the others may expire data. Otherwise all keep serving,
	// and none expires anything.
	Agreed bool
}

// Decide finds the cluster's time and the nodes that are far from it. Nodes with the same view decide the same.
func Decide(v View) Verdict {
	var verdict Verdict
	verdict.Time, verdict.Support = v.clusterTime()
	wrong := 0
	for _, n := range v.Nodes {
		limit := Tolerance
		if n.Wrong {
			limit = readmitAt
		}
		far := !n.Machine.within(verdict.Time, limit)
		verdict.Wrong = append(verdict.Wrong, far)
		if far {
			wrong++
		}
	}
	right := len(v.Nodes) - wrong
	if v.Server != nil {
		verdict.Agreed = wrong <= right && v.Server.Near(verdict.Time)
	} else {
		verdict.Agreed = wrong <= right && wrong < right+countNear(v.Absent, verdict.Time)
	}
	return verdict
}

// clusterTime keeps the time that is in use while any clock confirms it, unless more clocks agree on another than ever
// agreed on it. So clocks that go wrong one by one do not move it, even if they become the majority.
func (v View) clusterTime() (_ Offset, support int) {
	proposed, votes := v.proposal()
	used, support := v.timeInUse()
	switch {
	case votes > 0 && support > 0 && proposed.Near(used):
		return proposed, max(votes, support)
	case votes > support, votes > 0 && !v.confirms(used):
		return proposed, votes
	case support > 0:
		return used, support
	}
	// Nothing says which clock is right. The earliest fires nothing early.
	return slices.MinFunc(v.machines(), byOffset), 1
}

// proposal returns the server's time if a machine agrees with it, or else that of most machines. votes is 0 if there
// is no such time.
func (v View) proposal() (_ Offset, votes int) {
	machines := v.machines()
	if v.Server != nil {
		if n := countNear(machines, *v.Server); n > 0 {
			return *v.Server, serverSupport + n
		}
	}
	coldsort.Sort(machines, byOffset)
	median := machines[(len(machines)-1)/2] // every majority includes it
	if n := countNear(machines, median); 2*n > len(machines) {
		return median, n
	}
	return Offset{}, 0
}

// timeInUse returns the median of the nodes' times, weighted by their support. support is 0 if no node has decided yet.
func (v View) timeInUse() (used Offset, support int) {
	nodes := coldsort.Sorted(slices.Values(v.Nodes), func(a, b Reading) int { return byOffset(a.Time, b.Time) })
	var total, sum int64
	for _, n := range nodes {
		total += int64(n.Support)
	}
	for _, n := range nodes {
		sum += int64(n.Support)
		if 2*sum >= total {
			used = n.Time
			break
		}
	}
	for _, n := range nodes {
		if n.Time.Near(used) {
			support = max(support, n.Support)
		}
	}
	return used, support
}

func (v View) confirms(t Offset) bool {
	return countNear(v.machines(), t)+countNear(v.Absent, t) > 0 || v.Server != nil && v.Server.Near(t)
}

func (v View) machines() []Offset {
	list := make([]Offset, len(v.Nodes))
	for i, n := range v.Nodes {
		list[i] = n.Machine
	}
	return list
}

func countNear(list []Offset, t Offset) (n int) {
	for _, o := range list {
		if o.Near(t) {
			n++
		}
	}
	return n
}

func byOffset(a, b Offset) int { return cmp.Compare(a.By, b.By) }
