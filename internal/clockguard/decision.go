// SPDX-License-Identifier: Apache-2.0

package clockguard

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/wallclock"
)

// survey is all that one decision depends on.
type survey struct {
	wallclock.View
	now    wallclock.Snapshot
	status status
	lags   wallclock.Lags // this node's and those of the others, relative to now.Time
	names  []banyan.Atom  // of Nodes
	silent int            // other members without a current answer
	// noServer says that there is a database server, and its clock is not known.
	noServer bool
}

// blind reports whether too few members have answered.
func (s *survey) blind() bool { return len(s.Nodes) <= s.silent }

// decide sets the clock, or returns false if it cannot yet.
func (g *Guard) decide(ctx context.Context) bool {
	now, jumped := g.clock.Read()
	s := g.survey(now)
	switch first := s.status.Revision == 0; {
	case first && s.blind() && time.Since(g.round) < askTimeout:
		return false
	case first:
	case s.blind():
		unchecked := *g.clock.Setting()
		unchecked.Checked = false
		g.clock.Set(&unchecked)
		return false
	case len(s.Nodes) == 1 && !g.host.HasLease(): // a node that is cut off is not a majority of one
		return false
	}
	v := wallclock.Decide(s.View)
	if v.Wrong[0] && !s.status.Wrong && time.Since(g.round) > 2*roundLimit {
		g.beginRound() // old measurements include the drift of the monotonic clocks
		return false
	}
	setting := s.setting(v)
	setting.Excluded = v.Wrong[0] && v.Agreed && g.replaceable(ctx, s.rightNodes(v))
	next := status{s.status.Revision, v.Support, v.Wrong[0], setting.Excluded}
	stepped := setting.Time.Sub(now.Time).Abs() > time.Second
	g.log(g.clock.Setting(), setting)
	if stepped {
		defer g.host.Stepped() // after the clock is set, and without the lock
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if next.Revision == 0 || jumped || stepped || next.Wrong != s.status.Wrong || next.Excluded != s.status.Excluded {
		next.Revision++
		g.askAll()
	}
	g.changed = g.changed || next.standing() != s.status.standing()
	g.status = next
	g.clock.Set(setting)
	return true
}

func (g *Guard) survey(now wallclock.Snapshot) *survey {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := &survey{now: now, status: g.status}
	if setting := g.clock.Setting(); setting != nil {
		s.lags = setting.Lags
	}
	s.add(g.node.Name(), &reply{Sample: wallclock.Sample{Snapshot: now}, status: g.status})
	for name, p := range g.peers {
		switch present := p.absent.IsZero(); {
		case present && g.current(p):
			s.add(name, p.reply)
		default:
			if present {
				s.silent++
			}
			if p.reply != nil {
				machine, _ := p.reply.Offsets(now)
				s.Absent = append(s.Absent, machine)
			}
		}
	}
	if server := g.clock.Server(); server != nil {
		s.noServer = server.At.IsZero()
		if !s.noServer {
			machine, _ := server.Offsets(now)
			s.Server = &machine
		}
	}
	return s
}

// add adds a node, and what it says about times that were stored.
func (s *survey) add(name banyan.Atom, r *reply) {
	machine, node := r.Offsets(s.now)
	s.names = append(s.names, name)
	s.Nodes = append(s.Nodes, wallclock.Reading{Machine: machine, Time: node, Support: r.Support, Wrong: r.Wrong})
	lags := r.lags
	if !node.Near(wallclock.Offset{}) && r.Revision > 0 {
		// The error is left out of inherited lags, so that they do not grow as nodes pass them back and forth.
		lags = append(lags.Shift(-node.By-node.Error), wallclock.Lag{By: -node.By + node.Error, Until: s.now.At})
	}
	if len(lags) > 0 {
		s.lags = s.lags.With(lags...)
	}
}

// setting returns all of the clock's next setting except Excluded.
func (s *survey) setting(v wallclock.Verdict) *wallclock.Setting {
	next := &wallclock.Setting{Snapshot: s.now, Offset: s.Nodes[0].Machine.By - v.Time.By}
	switch {
	case !v.Wrong[0]:
		next.Time = s.now.Machine
	case v.Time.By.Abs() > time.Second+v.Time.Error:
		next.Time = s.now.Time.Add(v.Time.By)
	}
	step := next.Time.Sub(s.now.Time)
	next.Lags = s.lags.Shift(step).With()
	if s.status.Revision > 0 {
		next.Lags = next.Lags.With(wallclock.Lag{By: step, Until: s.now.At})
	}
	next.Checked = v.Agreed && !v.Wrong[0] && !s.noServer && !s.blind()
	next.Problem = s.problem(v, next.Offset)
	return next
}

func (s *survey) problem(v wallclock.Verdict, offset time.Duration) string {
	switch {
	case s.Server != nil && !s.Server.Near(v.Time):
		return "the database server's wall clock is " + describe(s.Server.By-v.Time.By)
	case v.Wrong[0]:
		return "this machine's wall clock is " + describe(offset)
	case v.Agreed:
		return ""
	}
	var wrong []banyan.Atom
	for i, name := range s.names {
		if v.Wrong[i] {
			wrong = append(wrong, name)
		}
	}
	return fmt.Sprintf("the wall clocks of %d of %d nodes, such as %s, are more than %v from the cluster's time",
		len(wrong), len(s.names), slices.Min(wrong), wallclock.Tolerance)
}

func describe(offset time.Duration) string {
	side := "ahead of"
	if offset < 0 {
		side = "behind"
	}
	return fmt.Sprintf("%v %s the cluster's time, and the limit is %v",
		offset.Abs().Round(time.Second), side, wallclock.Tolerance)
}

// rightNodes returns the nodes that are not known to be wrong, in order.
func (s *survey) rightNodes(v wallclock.Verdict) []banyan.Atom {
	var list []banyan.Atom
	for i, name := range s.names {
		if !v.Wrong[i] {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// handover is the last answer of Host.Replaceable, which asks other nodes.
type handover struct {
	to       []banyan.Atom
	at       time.Time
	possible bool
}

func (g *Guard) replaceable(ctx context.Context, by []banyan.Atom) bool {
	if h := g.handover; !slices.Equal(h.to, by) || time.Since(h.at) >= tick {
		possible := g.host.Replaceable(ctx, by)
		g.handover = handover{by, time.Now(), possible}
	}
	return g.handover.possible
}

func (g *Guard) log(was, next *wallclock.Setting) {
	if was == nil {
		was = &wallclock.Setting{}
	}
	switch log := logqueue.Of(g.node); {
	case (was.Problem == "") == (next.Problem == "") && was.Excluded == next.Excluded:
	case next.Excluded:
		log.Error("wall clock is wrong, handing over placed processes", "cause", next.Problem)
	case next.Problem != "":
		log.Error("wall clocks disagree, pausing expiry", "cause", next.Problem)
	default:
		log.Info("wall clock is right again, resuming")
	}
}
