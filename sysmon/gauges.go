// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/cpu"
	"github.com/banyan-go/banyan/internal/measure"
	"github.com/banyan-go/banyan/internal/protocol"
)

// gauges read a node. What they remember is from the look before.
type gauges struct {
	node        *banyan.Node
	at          time.Time
	in          []received // by the number of the process
	running     map[banyan.PID]run
	crashed     crashed
	backlog     backlog
	zombies     zombies
	supervisors supervisors
	trends      trends
	turnWaits   turnWaits
	stack       time.Time // when the last one was taken

	runtime []metrics.Sample
	waits   []uint64 // the histogram of how long goroutines waited
	pauses  []uint64 // that of the garbage collector's pauses
	plain   int      // processes that have a goroutine
	slow    int      // looks in a row at which they waited too long

	throttling cpu.Throttling

	links  map[banyan.Atom]*peer
	drains drains

	moment moment // what this look measures
	sums   sums
	untold uint64 // events that subscribers had no room for
}

// sums grow as long as the node runs.
type sums struct {
	in, out, lost, traffic uint64
	refused, dropped       uint64
	droppedCasts           uint64
	used                   time.Duration // of all processors
	// collecting and all are seconds of processors as Go counts them: anew at the end of each garbage collection.
	collecting, all float64
	part            float64 // that collecting had of all, the last time
	idle            float64 // of collecting, on processors that had nothing else to do
	collected       float64 // part without idle; 0 if no collection has ended since the look before
}

// since is how much a sum has grown a second. A process that ends while they are read may be missed: that is no fall.
func since(old, now uint64, took float64) float64 {
	return float64(now-min(old, now)) / took
}

// peer is a node that there is, or was, a link to.
type peer struct {
	began  time.Time
	up     bool
	drains bool // it has announced that its connection is about to close
	losses []time.Time
}

func (p *peer) noteLoss(now time.Time) {
	if !p.drains {
		p.losses = append(p.losses, now)
	}
}

func newGauges(n *banyan.Node) *gauges {
	st := n.Stats()
	return &gauges{node: n, running: map[banyan.PID]run{}, links: map[banyan.Atom]*peer{}, at: time.Now(),
		sums:        sums{refused: st.Overflows, dropped: st.DeadLetters + st.Late, droppedCasts: st.DroppedCasts},
		crashed:     crashed{of: map[string]*repeats{}},
		supervisors: supervisors{ended: map[string]time.Time{}, near: map[banyan.PID]warning{}},
		runtime: []metrics.Sample{{Name: "/sched/latencies:seconds"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/cpu/classes/total:cpu-seconds"},
			{Name: "/cpu/classes/gc/total:cpu-seconds"}, {Name: "/sched/goroutines:goroutines"}, {Name: "/gc/heap/live:bytes"},
			{Name: "/sched/pauses/total/gc:seconds"}, {Name: "/cpu/classes/gc/mark/idle:cpu-seconds"}}}
}

func (g *gauges) read(now time.Time, l *Limits) (list []Reading, events []Event) {
	g.moment = moment{now, unknown}
	list = g.processes(now, l)
	more, events := g.crashes(now, l)
	list = append(append(list, more...), g.goRuntime(now, l)...)
	more, moreEvents := g.peers(now, l)
	list = append(list, g.trends.step(now, g.vitals(now), l, string(g.node.Name()))...)
	waits := nodeHooks.Waits(g.node)
	g.moment.set(measure.TurnWait, waits.Longest.Seconds())
	list = append(list, g.turnWaits.step(now, waits, l.TurnWait, g.node)...)
	g.at = now
	list = groupAlike(append(list, more...))
	deferToSlowNode(list)
	return list, append(events, moreEvents...)
}

// The time within which crashes and losses count, and for how long the last one keeps an alarm.
const (
	crashTime = 10 * time.Second
	lossTime  = 30 * time.Second
	lastTime  = 4 * time.Second
)

const (
	// slowLooks is how many looks in a row a node must be slow.
	slowLooks = 2
	// slowFactor is how much longer handlers may take while it is.
	slowFactor = 5
)

// goRuntime reads Go's runtime.
func (g *gauges) goRuntime(now time.Time, l *Limits) (list []Reading) {
	metrics.Read(g.runtime)
	g.processors(max(now.Sub(g.at).Seconds(), 0.001))
	if v := g.runtime[0].Value; v.Kind() == metrics.KindFloat64Histogram {
		p99 := percentile99(&g.waits, v.Float64Histogram())
		g.moment.set(measure.Delay, p99)
		if l.Latency > 0 && (p99 >= l.Latency.Seconds() || g.backlog.overloaded()) {
			g.slow++
		} else {
			g.slow = 0
		}
		if l.Latency > 0 && (p99 >= l.Latency.Seconds()/3 || g.backlog.overloaded()) {
			text := fmt.Sprintf("the p99 wait for a CPU is %.0f ms or more", p99*1000)
			if g.backlog.overloaded() {
				text = fmt.Sprintf("%d processes are waiting to be scheduled, many for a second or more", g.backlog.ready)
			}
			advice := "The node is short of CPU. Check its busiest processes, and what else runs on the machine."
			if throttled := g.throttling.Describe(); throttled != "" {
				text += ": " + throttled
				advice = "Raise the CPU limit of the container, add nodes, or reduce the load."
			}
			list = append(list, Reading{Kind: SlowNode, On: string(g.node.Name()), Over: g.slow >= slowLooks, Text: text, Advice: advice})
		}
	}
	limit := debug.SetMemoryLimit(-1)
	// Of the live heap: garbage fills the rest up to the limit, as it should.
	if v := g.runtime[5].Value; v.Kind() == metrics.KindUint64 && limit != math.MaxInt64 && l.Memory > 0 {
		if part := float64(v.Uint64()) / float64(limit); part >= l.Memory*7/8 {
			list = append(list, Reading{Kind: Memory, On: string(g.node.Name()), Over: part >= l.Memory,
				Text: fmt.Sprintf("the live heap is at %.0f %% of the memory limit", part*100), Advice: "Sort the processes by queue length, and check the table sizes."})
		}
	}
	return list
}

// processors reads what the processors did.
func (g *gauges) processors(took float64) {
	value := func(i int) float64 {
		switch v := g.runtime[i].Value; v.Kind() {
		case metrics.KindFloat64:
			return v.Float64()
		case metrics.KindUint64:
			return float64(v.Uint64())
		}
		return -1
	}
	g.moment.set(measure.Heap, value(1))
	g.moment.set(measure.Goroutines, value(4))
	if t, known := cpu.Used(); known {
		if g.sums.used > 0 {
			g.moment.set(measure.Busy, min((t-g.sums.used).Seconds()/took/float64(runtime.GOMAXPROCS(0)), 1))
		}
		g.sums.used = t
	}
	g.sums.collected = 0
	if all, collecting := value(2), value(3); all > g.sums.all {
		g.sums.part = min(max((collecting-g.sums.collecting)/(all-g.sums.all), 0), 1)
		idle := value(7)
		g.sums.collected = (collecting - g.sums.collecting - (idle - g.sums.idle)) / max(all-g.sums.all, took*float64(runtime.GOMAXPROCS(0)))
		g.sums.all, g.sums.collecting, g.sums.idle = all, collecting, idle
	}
	g.moment.set(measure.Collecting, g.sums.part)
}

// percentile99 is what one in a hundred has taken at least since the look before, whose counts are in before.
func percentile99(before *[]uint64, h *metrics.Float64Histogram) float64 {
	old := *before
	*before = slices.Clone(h.Counts)
	if len(old) != len(h.Counts) {
		return 0
	}
	total := uint64(0)
	for i, n := range h.Counts {
		total += n - old[i]
	}
	left := total / 100
	for i := len(h.Counts) - 1; i > 0 && total > 0; i-- {
		if n := h.Counts[i] - old[i]; n > left {
			return max(h.Buckets[i], 0)
		} else {
			left -= n
		}
	}
	return 0
}

// peers reads the links, where the transport is package dist's.
func (g *gauges) peers(now time.Time, l *Limits) (list []Reading, events []Event) {
	t, ok := g.node.Transport().(interface{ Links() []dist.LinkInfo })
	if !ok {
		return nil, nil
	}
	up, traffic := map[banyan.Atom]bool{}, uint64(0)
	defer func() {
		if g.sums.traffic > 0 {
			g.moment.set(measure.Traffic, since(g.sums.traffic, traffic, max(now.Sub(g.at).Seconds(), 0.001)))
		}
		g.sums.traffic = traffic
	}()
	links := t.Links()
	for name, draining := range g.drains.take() {
		if p := g.links[name]; p != nil {
			p.drains = draining
		}
	}
	for _, k := range links {
		traffic += k.BytesIn + k.BytesOut
		if protocol.IsGuest(k.Node) || !k.Banyan && g.links[k.Node] == nil { // an Erlang node, or one that has yet to greet
			continue
		}
		up[k.Node] = true
		p := g.links[k.Node]
		if p == nil {
			p = &peer{}
			g.links[k.Node] = p
		}
		if p.up && !p.began.Equal(k.Began) {
			p.noteLoss(now)
			events = append(events, g.event(now, LinkDown, k.Node, "the connection to %s was lost and re-established"))
		} else if !p.up {
			events = append(events, g.event(now, LinkUp, k.Node, "the connection to %s was established"))
		}
		p.up, p.began, p.drains = true, k.Began, g.node.Draining(k.Node)
		if l.LinkQueue > 0 && k.Queued >= l.LinkQueue/2 {
			list = append(list, Reading{Kind: BusyLink, On: string(k.Node), Over: k.Queued >= l.LinkQueue, Text: fmt.Sprintf("%d kB are queued for writing to %s", k.Queued>>10, k.Node),
				Advice: "Data is sent faster than the network or the peer can accept it."})
		}
		if k.Beat > 0 && k.Silent > 3*k.Beat+3*every {
			list = append(list, Reading{Kind: SilentLink, On: string(k.Node), Over: true, Text: fmt.Sprintf("nothing received from %s for %s", k.Node, k.Silent.Round(time.Second/10)),
				Advice: "The peer is paused or short of CPU, or the network between the nodes has failed. Check its alarms first."})
		}
	}
	if len(up) > 0 {
		g.drains.listen(g.node)
	}
	for name, p := range g.links {
		if p.up && !up[name] {
			p.up = false
			p.noteLoss(now)
			events = append(events, g.event(now, LinkDown, name, "the connection to %s was lost"))
		}
		for len(p.losses) > 0 && now.Sub(p.losses[0]) > lossTime {
			p.losses = p.losses[1:]
		}
		if n := len(p.losses); n == 0 && !p.up {
			delete(g.links, name)
		} else if l.Losses > 0 && n >= l.Losses && now.Sub(p.losses[n-1]) < lastTime {
			list = append(list, Reading{Kind: Flapping, On: string(name), Over: true, Text: fmt.Sprintf("the connection to %s was lost %d times in 30 seconds", name, n),
				Advice: "Check whether " + string(name) + " has restarted or is short of CPU, and then the network between the nodes."})
		}
	}
	return list, slices.DeleteFunc(events, func(e Event) bool { // then the alarm says it all
		p := g.links[banyan.Atom(e.On)]
		return p != nil && l.Losses > 0 && len(p.losses) > l.Losses
	})
}

func (g *gauges) event(now time.Time, what What, node banyan.Atom, text string) Event {
	return Event{At: now, Node: g.node.Name(), What: what, On: string(node), Text: fmt.Sprintf(text, node)}
}
