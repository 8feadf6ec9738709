// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/alarmhook"
	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// Monitor polls one node, raises and clears its alarms, and records its events and metrics.
type Monitor struct {
	//lint:ignore U1000 friend.Of uses it
	grant

	node   *banyan.Node
	limits atomic.Pointer[Limits]
	untold atomic.Uint64 // events that subscribers had no room for
	cancel context.CancelFunc
	done   chan struct{}

	// Only the goroutine of run uses these.
	database   *alarmhook.Database
	ofDatabase []*source
	ofRosters  []*source

	mu      sync.Mutex
	core    core
	past    remembered
	sources []*source
	events  []Event       // the last keepEvents
	seen    uint64        // how many there were in all
	news    chan struct{} // closed when there is one more
	tell    map[banyan.PID]struct{}
}

const (
	keepEvents = 500
	every      = time.Second
	jitter     = every / 10 // looks are not exactly a second apart
	manyToSee  = 60_000     // processes: a second more between looks for each so many
	maxApart   = 3          // seconds between looks: a crash must be seen within lastTime
	maxTell    = 100
)

// monitors are those that run, by node.
var monitors sync.Map

// Start starts a monitor that runs until the node stops. A node has one monitor: if it is already running, Start
// returns it, and applies the new limits if any are given. Only the first of limits is used.
func Start(node *banyan.Node, limits ...Limits) *Monitor {
	ctx, cancel := context.WithCancel(context.Background())
	m := &Monitor{node: node, cancel: cancel, done: make(chan struct{}), news: make(chan struct{}), tell: map[banyan.PID]struct{}{},
		core: core{node: node.Name(), active: map[subject]*active{}}}
	m.SetLimits(Limits{})
	if old, there := monitors.LoadOrStore(node, m); there {
		cancel()
		m = old.(*Monitor)
		if len(limits) > 0 {
			m.SetLimits(limits[0])
		}
		return m
	}
	if len(limits) > 0 {
		m.SetLimits(limits[0])
	}
	go m.run(ctx, newGauges(node))
	nodeHooks.AtStopUntil(node, m.done, func(context.Context) { m.Stop() })
	return m
}

// Of returns the node's monitor, or nil if it has none.
func Of(node *banyan.Node) *Monitor {
	if m, ok := monitors.Load(node); ok {
		return m.(*Monitor)
	}
	return nil
}

// Stop stops the monitor and waits for it to exit. A later [Start] creates a new one.
func (m *Monitor) Stop() {
	m.cancel()
	<-m.done
	monitors.CompareAndDelete(m.node, m)
}

// SetLimits replaces all limits, starting with the next poll.
func (m *Monitor) SetLimits(l Limits) {
	l = l.withDefaults()
	m.limits.Store(&l)
}

// AddSource adds a source of custom alarms. The monitor calls f at each poll, normally once per second, in a separate
// goroutine. Calls of f never overlap. If f panics or hangs, the monitor raises [SourceFailed].
func (m *Monitor) AddSource(f func(now time.Time) []Reading) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sources = append(m.sources, &source{read: f})
}

// Alarms returns the active alarms, oldest first.
func (m *Monitor) Alarms() []Alarm {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.core.alarms()
}

// Recent returns the latest events, oldest first. most limits their number.
func (m *Monitor) Recent(most int) []Event {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.events[max(0, len(m.events)-max(most, 0)):])
}

// Events returns an iterator over the events that occur after the call. It blocks while there are none, and finishes
// when ctx is done or the monitor stops. A reader that falls more than 500 events behind misses some.
func (m *Monitor) Events(ctx context.Context) iter.Seq[Event] {
	m.mu.Lock()
	at := m.seen
	m.mu.Unlock()
	return func(yield func(Event) bool) {
		for last := false; ; {
			m.mu.Lock()
			missed := int(min(m.seen-at, uint64(len(m.events))))
			list, news := slices.Clone(m.events[len(m.events)-missed:]), m.news
			at = m.seen
			m.mu.Unlock()
			for _, e := range list {
				if !yield(e) {
					return
				}
			}
			if last {
				return
			}
			select {
			case <-news:
			case <-ctx.Done():
			case <-m.done:
			}
			last = ctx.Err() != nil || m.stopped() // what has happened until now is still given
		}
	}
}

func (m *Monitor) stopped() bool {
	select {
	case <-m.done:
		return true
	default:
		return false
	}
}

// Subscribe sends every [Event] as a message to a process on this node, until the process exits. A subscriber misses
// events while its mailbox is full. A monitor has at most 100 subscribers, and ignores further ones.
func (m *Monitor) Subscribe(pid banyan.PID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.subscribers()) < maxTell {
		m.tell[pid] = struct{}{}
	}
}

// subscribers are those that live. It forgets the others. With mu held.
func (m *Monitor) subscribers() (list []banyan.PID) {
	for pid := range m.tell {
		if _, lives := m.node.Info(pid); lives {
			list = append(list, pid)
		} else {
			delete(m.tell, pid)
		}
	}
	return list
}

// Note records and logs an event, such as an operator's action. It sets e.At and e.Node.
func (m *Monitor) Note(e Event) {
	e.At, e.Node = time.Now(), m.node.Name()
	logqueue.Of(m.node).Info("event recorded", "text", e.Text, "event", string(e.What), "on", e.On)
	m.add(e)
}

func (m *Monitor) add(list ...Event) {
	if len(list) == 0 {
		return
	}
	m.mu.Lock()
	m.events = append(m.events, list...)
	if over := len(m.events) - keepEvents; over > 0 {
		m.events = slices.Delete(m.events, 0, over)
	}
	m.seen += uint64(len(list))
	close(m.news)
	m.news = make(chan struct{})
	to := m.subscribers()
	m.mu.Unlock()
	ctx := m.node.Context(context.Background())
	for _, pid := range to {
		for _, e := range list {
			if err := banyan.Send(ctx, pid, e); errors.Is(err, banyan.ErrMailboxFull) || errors.Is(err, banyan.ErrNodeBusy) {
				m.untold.Add(1)
			}
		}
	}
}

func (m *Monitor) run(ctx context.Context, g *gauges) {
	defer close(m.done)
	t := time.NewTimer(every)
	defer t.Stop()
	defer g.supervisors.stop(m.node)
	defer g.drains.stop(m.node)
	for turn := 0; ; turn++ {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			// It would report the processes of a paused simulation as stuck.
			nodeHooks.AwaitResume(m.node)
			t.Reset(every/2 + align.From(time.Now().Add(every/2), every)) // rates need an interval that is not tiny
			if turn%min(1+m.node.Stats().Processes/manyToSee, maxApart) == 0 {
				m.look(g, time.Now()) // the tick's own time is old if the program stood still
			}
		}
	}
}

// look takes one round of readings.
func (m *Monitor) look(g *gauges, now time.Time) {
	g.untold = m.untold.Load()
	readings, events := g.read(now, m.limits.Load())
	m.mu.Lock()
	sources := m.sources
	m.mu.Unlock()
	sources = slices.Concat(sources, m.databaseSources(), m.rosterSources())
	readings = append(readings, readSources(sources, now)...)
	m.mu.Lock()
	m.past.add(g.moment)
	set, cleared := m.core.step(now, readings)
	m.mu.Unlock()
	log := logqueue.Of(m.node)
	for _, a := range set {
		log.Warn("alarm: "+string(a.Kind), "on", a.On, "text", a.Text, "advice", a.Advice, "evidence", a.Evidence)
		events = append(events, Event{At: now, Node: a.Node, What: Set, On: a.On, PID: a.PID, Text: string(a.Kind) + ": " + a.Text, Evidence: a.Evidence})
	}
	for _, a := range cleared {
		log.Info("alarm cleared: "+string(a.Kind), "on", a.On, "lasted", now.Sub(a.Since).Round(time.Second).String())
		events = append(events, Event{At: now, Node: a.Node, What: Cleared, On: a.On, PID: a.PID,
			Text: string(a.Kind) + ": over for " + a.On + ", after " + now.Sub(a.Since).Round(time.Second).String()})
	}
	m.add(events...)
}
