// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/bubble"
	"github.com/banyan-go/banyan/internal/cpu"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/gather"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/place/internal/planner"
)

func init() {
	banyan.RegisterCall[pinShards]("%banyan_place_pin")
	banyan.RegisterType[pinnedShard]()
}

const (
	gatherPoll = time.Second
	// pinTime is how long after a gathering a node still pins shards. It exceeds the time to spread.
	pinTime = time.Minute
)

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
		a.tenure.lasting.Store(true)
		a.tenure.p.workMeter.lasting.Store(true)
	}
}

// meterTurn counts the turn that ends now. Its time includes encoding the state, and not the wait for its commit.
func (a *activation) meterTurn() {
	if a.turnBegan == 0 {
		return
	}
	if !a.tenure.lasting.Load() && hooks.Entangled(a.self) {
		a.noteLastingWork()
	}
	a.tenure.p.workMeter.ran(a.turnBegan)
	a.turnBegan = 0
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
		pinsLeft time.Duration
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
		pinsLeft = max(pinsLeft-s.Period, 0)
		if s.Gathered {
			pinsLeft = pinTime
		}
		if pinsLeft > 0 { // first, so that the planners know before they spread
			p.pinLastingWork(ctx)
		}
		if reason := consent.Look(s); reason != "" {
			log.Info("place: spreading entities over all nodes again", "why", reason)
		} else if gatherer != was && gatherer != "" {
			log.Info("place: gathering saved entities on one node while the load is low", "on", gatherer)
		}
		p.store.AgreeToGather(consent.Given())
	}
}

// pinLastingWork asks the planners to leave the shards here in which an entity has begun lasting work.
func (p *Placer) pinLastingWork(ctx context.Context) {
	ctx = banyan.Within(p.node.Context(ctx), gatherPoll)
	for kind, local := range p.kinds {
		var m pinShards
		for _, s := range local.running.Range {
			if t := s.(*shard).tenure; t.lasting.Load() {
				m.List = append(m.List, pinnedShard{strings.TrimPrefix(t.name, kind.shards.Name()+"/"), t.token.Value()})
			}
		}
		if len(m.List) > 0 {
			_, _ = banyan.Call(ctx, plannerOf(kind.shards), m) // it is repeated with the next sample
		}
	}
}

// pinShards tells a planner which shards it should not choose for a balance.
type pinShards struct{ List []pinnedShard }

type pinnedShard struct {
	Child string
	Token uint64
}

// Call pins each shard for as long as it has that token.
func (m pinShards) Call(pl *treePlanner, _ *banyan.Self) (banyan.Atom, error) {
	for _, s := range m.List {
		if c := pl.state.Child(s.Child); c != nil {
			c.Pinned = s.Token
		}
	}
	return "ok", nil
}

func (p *Placer) sampleWork() gather.Sample {
	m, counts := &p.workMeter, p.store.TakeCommitCounts()
	s := gather.Sample{
		Commits: counts.Commits, Rounds: counts.Rounds, RoundTime: counts.RoundTime,
		Runs: int(m.runs.Swap(0)), RunTime: time.Duration(m.took.Swap(0)),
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
	differs := func(m cluster.Member) bool {
		for _, k := range p.kinds {
			if k.space != nil && k.tree.spec.Children[0].Want.Suits(planner.MemberOf(m)) != nil {
				return true
			}
		}
		return !m.Usable() || m.Weight != members[0].Weight || m.Capacity != 0
	}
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
