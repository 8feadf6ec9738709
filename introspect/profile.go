// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"bytes"
	"context"
	"errors"
	"runtime/pprof"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect/internal/profile"
)

// Profile is what the processors of a node were busy with for a while, by process. It is of samples, a hundred a
// second: what took little may be missing.
type Profile struct {
	Node       banyan.Atom
	Began      time.Time
	Took, Busy time.Duration // Busy is the time of all processors together
	Rows       []ProfileRow  // the busiest first
	LeftOut    int
}

// ProfileRow is what one process took, or those of one type together that do not stand out.
type ProfileRow struct {
	// Process is its name, or its pid; empty for several. Kind is their type; empty for all that is no process, as
	// Go's garbage collector.
	Process, Kind string
	Busy          time.Duration
	// Functions are those that were busy themselves, the first few.
	Functions []ProfileFunction
}

// ProfileFunction is a function of the program.
type ProfileFunction struct {
	Name string
	Busy time.Duration
}

// ErrProfiled says that another profile is being taken.
var ErrProfiled = errors.New("another profile is already running on the node")

// maxProfile bounds how long a profile takes.
const maxProfile = 30 * time.Second

// Profile looks for a while what a node's processors do. ctx must give it longer than that.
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
	sum, err := profile.Read(&b)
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
