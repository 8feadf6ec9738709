// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/bubble"
	"github.com/banyan-go/banyan/internal/cpu"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/gather"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/place/internal/planner"
)

const gatherPoll = time.Second

// workMeter counts the runs of the program's own code since the last sample. It is safe for concurrent use.
type workMeter struct {
	created    time.Time
	runs, took atomic.Int64
	lasting    atomic.Bool
	memory     atomic.Pointer[float64] // the used part of the budget; nil until a budget is known
}

// now returns a reading for ran. It is cheaper and smaller than a time.Time.
func (m *workMeter) now() time.Duration { return time.Since(m.created) }

// ran counts a run that ends now.
func (m *workMeter) ran(began time.Duration) {
	took := m.now() - began
	m.runs.Add(1)
	m.took.Add(int64(took))
	if took >= gather.LongRun {
		m.lasting.Store(true)
	}
}

// noteLastingWork reports work that outlasts a turn, and that a move would end. Any goroutine may call it.
func (a *activation) noteLastingWork() {
	if a.kind != nil && a.kind.space != nil { // no other process moves for a gathering
		a.tenure.p.workMeter.lasting.Store(true)
	}
}

// GoroutineStarted is called by Self.Go.
func (a *activation) GoroutineStarted() { a.noteLastingWork() }

// considerGathering tells the database whether this node agrees to gather, until ctx is done.
func (p *Placer) considerGathering(ctx context.Context) {
	defer p.store.AgreeToGather(false)
	var (
		consent  gather.Consent
		gatherer string
		meter    cpuMeter
	)
	clock, log := doze.Of(p.node), logqueue.Of(p.node)
	for last := clock.Now(); clock.Sleep(ctx, clock.Align(gatherPoll)); {
		s := p.sampleWork()
		s.Period = clock.Since(last)
		last = last.Add(s.Period)
		was := gatherer
		s.Nodes, gatherer = p.store.Gathering()
		s.Gathered = gatherer != ""
		if !p.membersAreAlike(s.Nodes) {
			s.Nodes = 0
		}
		s.CPU = 1 // unless it is measured, which takes several system calls
		if s.Gathered || s.Commits > 0 && s.Nodes > 0 {
			s.CPU = meter.read()
		}
		if edit := nodelocal.Get[gather.Injected](p.node); edit != nil {
			edit(&s)
		}
		if reason := consent.Look(s); reason != "" {
			log.Info("place: spreading entities over all nodes again", "why", reason)
		} else if gatherer != was && gatherer == string(p.node.Name()) {
			log.Info("place: gathering saved entities on this node while the load is low, so that they share commits")
		}
		p.store.AgreeToGather(consent.Given())
	}
}

func (p *Placer) sampleWork() gather.Sample {
	m := &p.workMeter
	s := gather.Sample{
		Commits: p.store.TakeCommitCount(), Runs: int(m.runs.Swap(0)), RunTime: time.Duration(m.took.Swap(0)),
		Lasting: m.lasting.Swap(false), Pressed: p.pressure.High(),
	}
	if used := m.memory.Load(); used != nil {
		s.Memory = *used
	}
	for _, k := range p.kinds {
		s.Awake += int(k.figures.awake.Load())
	}
	return s
}

// membersAreAlike reports whether the cluster has so many members, all usable, and none that is meant to get another
// share than the others. That excludes a rolling update.
func (p *Placer) membersAreAlike(count int) bool {
	if count == 0 {
		return false
	}
	members := slices.DeleteFunc(slices.Collect(p.cluster.Members()), func(m cluster.Member) bool { return m.State.Over() })
	differs := func(m cluster.Member) bool { return !m.Usable() || m.Weight != members[0].Weight || m.Capacity != 0 }
	return len(members) == count && !slices.ContainsFunc(members, differs) &&
		planner.Updated(members, p.clock.Now()) == nil
}

// cpuMeter measures the used part of the program's cores.
type cpuMeter struct {
	used time.Duration
	at   time.Time
}

// read returns the part since the last read, or 1 if it is not known.
func (m *cpuMeter) read() float64 {
	used, known := cpu.Used()
	last := *m
	m.used, m.at = used, time.Now()
	if !known || last.at.IsZero() || bubble.Inside() {
		return 1
	}
	cores := float64(runtime.GOMAXPROCS(0))
	if quota := cpu.ReadQuota().Cores; quota > 0 {
		cores = min(cores, quota)
	}
	return float64(used-last.used) / float64(m.at.Sub(last.at)) / cores
}
