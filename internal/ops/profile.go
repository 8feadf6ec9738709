// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"bytes"
	"context"
	"errors"
	"runtime/pprof"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/cpuprofile"
)

// Profile is a CPU profile of a node, grouped by process. It is sampled 100 times per second, so brief work may be
// missing.
type Profile struct {
	Node       banyan.Atom
	Began      time.Time
	Took, Busy time.Duration // the duration of the profile, and the total CPU time used
	Rows       []ProfileRow  // the busiest first
	LeftOut    int
}

// ProfileRow is the CPU time of one process, or the sum for the less busy processes of one type.
type ProfileRow struct {
	// Process is the name or pid of the process, or empty for a sum. Kind is the process type. It is empty for work
	// outside any process, such as garbage collection.
	Process, Kind string
	Busy          time.Duration
	// Functions lists the top few functions by their own CPU time, excluding callees.
	Functions []ProfileFunction
}

// ProfileFunction is the CPU time of one function.
type ProfileFunction struct {
	Name string
	Busy time.Duration
}

// ErrProfiled is returned by [View.Profile] when another CPU profile is running on the node.
var ErrProfiled = errors.New("another profile is already running on the node")

// maxProfile bounds how long a profile takes.
const maxProfile = 30 * time.Second

// Profile records a CPU profile of a node; "" is the queried node. It blocks for length, which is clamped to between
// 100 ms and 30 s. The deadline of ctx must allow for that.
func (v View) Profile(ctx context.Context, node banyan.Atom, length time.Duration) (Profile, error) {
	return put[Profile](ctx, v, profileQuery{node, min(max(length, 100*time.Millisecond), maxProfile)})
}

var _ lasting = profileQuery{}

type profileQuery struct {
	Node   banyan.Atom
	Length time.Duration
}

func (q profileQuery) lasts() time.Duration { return q.Length }
func (q profileQuery) whom() banyan.Atom    { return q.Node }
func (q profileQuery) at(node banyan.Atom) profileQuery {
	q.Node = node
	return q
}

// Call answers.
func (q profileQuery) Call(s *inspector, self *banyan.Self) (Profile, error) {
	if q.Node == "" {
		q.Node = s.node.Name()
	}
	return answer(s, self, q, func([]part[Profile]) Profile { return Profile{} })
}

func (q profileQuery) here(ctx context.Context, s *inspector) (Profile, error) {
	p := Profile{Node: s.node.Name(), Began: time.Now()}
	var b bytes.Buffer
	if err := pprof.StartCPUProfile(&b); err != nil {
		return p, ErrProfiled // there is no other reason
	}
	t := time.NewTimer(min(q.Length, maxProfile))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	pprof.StopCPUProfile()
	p.Took = time.Since(p.Began)
	sum, err := cpuprofile.Read(&b)
	if err != nil {
		return p, err
	}
	p.Busy, p.LeftOut = sum.Busy, sum.LeftOut
	for _, r := range sum.Rows {
		x := ProfileRow{Process: r.Process, Kind: r.Kind, Busy: r.Busy}
		for _, f := range r.Functions {
			x.Functions = append(x.Functions, ProfileFunction(f))
		}
		p.Rows = append(p.Rows, x)
	}
	return p, ctx.Err()
}
