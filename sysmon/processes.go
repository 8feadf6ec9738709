// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/measure"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// received is what a process had received.
type received struct {
	serial uint32
	n      uint64
}

// run is a server that was in a handler.
type run struct {
	turns uint64
	since time.Time // it has ended no handler
	// The last message that waited at the time queued is taken when the server has had due turns.
	due    uint64
	queued time.Time
}

// load is what the processes of one kind got since the look before.
type load struct {
	kind      string
	count     int
	sum, most uint64
	top       procinfo.Sample
}

// name is how people know a process.
func name(s *procinfo.Sample) string {
	if name := cmp.Or(string(s.Name), s.Label); name != "" {
		return name
	}
	return s.PID.String()
}

// processes reads all processes, each once.
func (g *gauges) processes(now time.Time, l *Limits) (list []Reading) {
	took := max(now.Sub(g.at).Seconds(), 0.001)
	running := map[banyan.PID]run{}
	loads, k := map[string]*load{}, &load{}
	past, queue, count := nodeHooks.Past(g.node), 0, 0
	in, out := past.In, past.Out
	var fresh []banyan.PID // supervisors
	watching := g.supervisors.watching(g.node)
	g.plain = 0
	g.backlog.begin(runtime.NumGoroutine())
	if g.in == nil {
		g.in = make([]received, g.node.Stats().Processes*9/8)
	}
	nodeHooks.BriefSamples(g.node, func(s *procinfo.Sample) bool {
		in, out, queue = in+s.In, out+s.Out, queue+s.Queue
		count++
		if s.Plain {
			g.plain++
		}
		if (s.Running && !s.Plain || s.Queue > 0) && len(list) < maxReadings {
			list = g.busy(list, s, running, now, l)
		}
		if k.kind != s.Kind {
			k = loads[s.Kind]
			if k == nil {
				k = &load{kind: s.Kind}
				loads[s.Kind] = k
			}
		}
		k.count++
		i := int(s.PID.ID)
		if i >= len(g.in) {
			g.in = append(g.in, make([]received, i+1-len(g.in)+i/4)...)
		}
		if old := g.in[i]; old.serial == s.PID.Serial {
			d := s.In - old.n
			k.sum += d
			if d > k.most {
				k.most, k.top = d, *s
			}
		}
		if (!watching || g.in[i].serial != s.PID.Serial) && s.Kind == supervisorKind {
			fresh = append(fresh, s.PID)
		}
		g.in[i] = received{s.PID.Serial, s.In}
		return true
	})
	g.running = running
	g.backlog.end(now)
	g.supervisors.watch(g.node, fresh)
	st := g.node.Stats()
	list = slices.Concat(list, g.hot(loads, took, l), g.killed(now), g.supervisors.readings(now))
	lost := st.DeadLetters + st.Overflows + st.Unhandled
	if g.sums.in > 0 {
		g.moment.set(measure.Received, since(g.sums.in, in, took))
		g.moment.set(measure.Sent, since(g.sums.out, out, took))
		g.moment.set(measure.Lost, since(g.sums.lost, lost, took))
	}
	g.sums.in, g.sums.out, g.sums.lost = max(in, 1), out, lost
	g.moment.set(measure.Waiting, float64(queue))
	g.moment.set(measure.Processes, float64(count))
	refused := st.Overflows - min(g.untold, st.Overflows) // else the events of this alarm would raise it anew
	if rate := since(g.sums.refused, refused, took); rate > 0 {
		list = append(list, Reading{Kind: Refused, On: string(g.node.Name()), Over: true,
			Text:   fmt.Sprintf("%.0f messages per second are refused: a mailbox is full", rate),
			Advice: "The log entry \"mailbox full\" names the process, which may be on another node."})
	}
	g.sums.refused = refused
	if lost := st.DroppedCasts - g.sums.droppedCasts; lost > 0 {
		list = append(list, Reading{Kind: Dropped, On: string(g.node.Name()), Over: true,
			Text:   fmt.Sprintf("%d messages from Erlang or older Banyan nodes were dropped at a full mailbox, with no error", lost),
			Advice: "The log entry \"mailbox full\" names the process. Use calls from those nodes for messages that must arrive."})
	}
	g.sums.droppedCasts = st.DroppedCasts
	return list
}

// maxReadings bounds the work of a look at a node where everything hangs.
const maxReadings = 50 * maxAlarms

// busy adds what there is to say of a process that has work, and notes it in running.
func (g *gauges) busy(list []Reading, s *procinfo.Sample, running map[banyan.PID]run, now time.Time, l *Limits) []Reading {
	patience := time.Duration(1)
	if g.slow > 0 { // handlers wait for a processor, too, and the alarm about the node says so
		patience = slowFactor
	}
	var waited time.Duration
	if r, ok := g.track(s, running, now); ok && (s.Waiting || !g.backlog.lasts(g.at)) {
		waited = now.Sub(r.queued) + jitter
		if d := now.Sub(r.since) + jitter; l.Handler > 0 && d >= l.Handler {
			hangs := d >= patience*l.Handler
			list = append(list, g.stuck(s, d, now, hangs))
			if hangs {
				return list // that it hangs is why messages wait, and that alarm counts them
			}
		}
	}
	long, late := l.Queue > 0 && s.Queue > l.Queue/10, l.Delay > 0 && s.Queue > 0 && waited >= l.Delay/5
	if !long && !late {
		return list
	}
	nodeHooks.CompleteSample(g.node, s)
	text := fmt.Sprintf("%s for %s (%s)", messagesWait(s.Queue), name(s), s.Kind)
	if late {
		text += fmt.Sprintf(", the oldest for %s or more", waited.Round(time.Second))
	}
	return append(list, Reading{Kind: LongQueue, On: name(s), PID: s.PID, Text: text, processType: s.Kind,
		Over: long && s.Queue >= l.Queue || late && waited >= patience*l.Delay,
		Advice: "Messages arrive faster than the process handles them. " +
			`Check what it is doing, and which processes send the most: "banyan ps --sort out".`})
}

// track notes in running how long a server has been at its work. It is false for one that is not tracked.
func (g *gauges) track(s *procinfo.Sample, running map[banyan.PID]run, now time.Time) (run, bool) {
	if !s.Running || s.Plain {
		return run{}, false
	}
	g.backlog.ready++
	r, known := g.running[s.PID]
	switch {
	case known && r.turns == s.Turns:
		g.backlog.stalled++
		if nodeHooks.AwaitsTurn(g.node, s.PID) { // it is not stuck, and the alarm LongWait covers it
			r.since = now
		}
	case len(running) >= 2*g.backlog.goroutines+maxTracked:
		return r, false
	default:
		r.turns, r.since = s.Turns, now
	}
	if s.Turns >= r.due || s.Queue == 0 {
		r.due, r.queued = s.Turns+uint64(s.Queue), now
	}
	running[s.PID] = r
	return r, true
}

// maxTracked bounds the servers that are tracked beyond those that can be in a handler: a node that is overloaded has
// no time for a long look.
const maxTracked = 1000

// backlog tells servers that wait for a worker from those that hang. A sample shows both as running, but a handler has
// a goroutine. So if more servers stand still than there are goroutines, the node is slow and they are not stuck.
type backlog struct {
	goroutines     int
	ready, stalled int // servers that run or are about to, and those of them without a turn since the look before
	seen           time.Time
}

func (b *backlog) begin(goroutines int) { *b = backlog{goroutines: goroutines, seen: b.seen} }

func (b *backlog) overloaded() bool { return b.stalled > b.goroutines }

func (b *backlog) end(now time.Time) {
	if b.overloaded() {
		b.seen = now
	}
}

func (b *backlog) lasts(now time.Time) bool { return now.Sub(b.seen) < calm }

// To take a stack Go stops the world, and prints those of all goroutines.
const (
	stackPause      = 5 * time.Second // at least, between two
	stackGoroutines = 10_000          // with more none is taken unasked
)

// killedTime is how long the handler of a killed process may take to return. Most return at their next call, or when
// the one that they are in times out.
const killedTime = 10 * time.Second

// killed reports the processes that have run for long since they were killed.
func (g *gauges) killed(now time.Time) (list []Reading) {
	age := killedTime
	if g.slow > 0 {
		age *= slowFactor
	}
	for _, s := range nodeHooks.KilledBefore(g.node, now.Add(-age)) {
		list = append(list, Reading{Kind: Unkillable, On: s.PID.String(), Over: true, processType: s.Kind,
			evidence: func() string { return g.stackOfKilled(s.PID, now) },
			Text:     fmt.Sprintf("%s (%s) was killed, but its handler has not returned for %v", s.PID, s.Kind, killedTime),
			Advice: "Its stack shows where it is blocked. It can no longer send or commit, and the alarm clears when it returns. " +
				"If such handlers accumulate, restart the nodes one at a time."})
	}
	return list
}

func (g *gauges) stackOfKilled(pid banyan.PID, now time.Time) string {
	if now.Sub(g.zombies.at) >= stackPause && runtime.NumGoroutine() <= stackGoroutines {
		g.zombies = zombies{g.node.Stuck(), now}
	}
	for _, s := range g.zombies.list {
		if s.PID == pid {
			return s.Stack
		}
	}
	return ""
}

// zombies are the stacks of the killed processes, as they were last taken.
type zombies struct {
	list []banyan.Stuck
	at   time.Time
}

var nodeHooks = friend.Of[banyan.Node]()

func (g *gauges) stuck(s *procinfo.Sample, d time.Duration, now time.Time, over bool) Reading {
	nodeHooks.CompleteSample(g.node, s)
	r := Reading{Kind: LongHandler, On: name(s), PID: s.PID, Over: over, processType: s.Kind}
	how := "in one handler"
	if s.Suspended {
		how, r.Advice = "suspended", `It handles no messages until it is resumed: see "banyan proc resume".`
	} else {
		pid := s.PID
		r.Advice = "Its stack shows what it is doing or waiting for."
		r.evidence = func() string {
			if now.Sub(g.stack) < stackPause || runtime.NumGoroutine() > stackGoroutines {
				return ""
			}
			g.stack = now
			return g.node.Stack(pid)
		}
	}
	r.Text = fmt.Sprintf("%s (%s) has been %s for %s, with %s", r.On, s.Kind, how, d.Round(time.Second), messagesWait(s.Queue))
	return r
}

func messagesWait(n int) string {
	switch n {
	case 0:
		return "no messages queued"
	case 1:
		return "1 message queued"
	}
	return fmt.Sprint(n, " messages queued")
}

// manyOfAKind is how many processes of one kind there must be for one to stand out.
const manyOfAKind = 4

// hot finds processes that get nearly all that those of their kind get.
func (g *gauges) hot(loads map[string]*load, took float64, l *Limits) (list []Reading) {
	for kind, k := range loads {
		rate := float64(k.most) / took
		if l.Hot <= 0 || rate < float64(l.Hot)/2 || k.most*5 < k.sum*4 || k.count < manyOfAKind || k.top.Runtime || k.top.Plain {
			continue
		}
		nodeHooks.CompleteSample(g.node, &k.top)
		who := name(&k.top)
		list = append(list, Reading{Kind: HotProcess, On: who, PID: k.top.PID, Over: rate >= float64(l.Hot),
			Text:   fmt.Sprintf("%s receives %.0f messages per second, %d %% of the total for %s", who, rate, k.most*100/k.sum, kind),
			Advice: "One key or name receives nearly all requests. Split the key, or serve reads from a copy."})
	}
	return list
}
