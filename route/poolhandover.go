// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/handover"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/turn"
)

// A worker moves in these steps:
//
//  1. Its successor starts. The successor's first turn is a call to the old worker's host, so its mailbox accepts
//     messages, but it handles none.
//  2. The host withdraws the old worker, which keeps serving until the fence.
//  3. Package handover stops it. It leaves its queued casts, or handles them itself if it owes replies or they cannot
//     be encoded.
//  4. The call returns, and the successor handles those casts ahead of its own mailbox.

const (
	partSize = 1 << 20
	// stuckAfter is how long a worker that moves may take for Terminate, or for one message in a drain, unless its
	// Patience is longer.
	stuckAfter = 30 * time.Second
	// maxOffers is for how many ticks a host looks for a worker that takes the casts of a successor that has exited.
	maxOffers = 30
)

// departure is the stop of one worker.
type departure struct {
	reason error
	urgent bool // its node is leaving
	fenced bool
	stop   handover.State
	exited bool

	// The worker's process writes these.
	report  atomic.Uint32 // a handover.Report
	drained atomic.Bool   // it has handled all that was queued at the fence
	left    atomic.Pointer[[]leftover.Cast]

	heir    banyan.PID       // the worker that is to fetch the casts; zero if there is none
	monitor banyan.Reference // of heir
	waiting []waitingHeir
	taken   bool // the last part has been sent, and nobody else gets any
	offers  int
}

type waitingHeir struct {
	takeOver
	reply banyan.Later[backlogPart]
}

// pollDepartures makes a host check its workers that are leaving.
type pollDepartures struct{}

// dismiss tells a host to stop a worker. It may be repeated.
type dismiss struct {
	PID       banyan.PID
	Successor banyan.PID // zero if the slot is removed
	Inherits  bool       // the successor will fetch the casts
	Urgent    bool
}

// Cast begins the departure.
func (m dismiss) Cast(h *host, _ *banyan.Self) error {
	w := h.workers[m.PID]
	if w == nil {
		return nil
	}
	if w.departure == nil {
		h.depart([]*worker{w}, m.Successor)
		if m.Inherits {
			h.setHeir(w.departure, m.Successor)
		}
	}
	w.departure.urgent = m.Urgent
	return nil
}

// depart begins to stop workers. Without a successor, they are removed.
func (h *host) depart(workers []*worker, successor banyan.PID) {
	reason := banyan.Shutdown(ErrMoved)
	if successor.IsZero() {
		reason = banyan.Shutdown(ErrRemoved)
	}
	var list []replacement
	for _, w := range workers {
		w.departure = &departure{reason: reason}
		list = append(list, replacement{w.PID, successor})
	}
	h.dir.withdraw(list)
	beginFence(h.self, h.pool, list, func() {
		for _, w := range workers {
			w.departure.fenced = true
		}
		h.continueDepartures()
	})
}

// setHeir replaces the heir. pid may be zero.
func (h *host) setHeir(d *departure, pid banyan.PID) {
	if !d.heir.IsZero() {
		h.self.Demonitor(d.monitor)
	}
	d.heir, d.monitor = pid, banyan.Reference{}
	if !pid.IsZero() {
		d.monitor = h.self.Monitor(pid)
	}
}

func (h *host) successorDown(monitor banyan.Reference) {
	for _, w := range h.workers {
		if d := w.departure; d != nil && d.monitor == monitor {
			h.setHeir(d, banyan.PID{})
			h.settle(w)
		}
	}
}

func (h *host) continueDepartures() {
	for _, w := range h.workers {
		h.continueDeparture(w)
	}
}

// continueDeparture gives package handover its facts, and applies its decisions.
func (h *host) continueDeparture(w *worker) {
	d := w.departure
	// Before the fence it must keep serving, because a sender may be waiting for space in its mailbox.
	if d == nil || d.exited || !d.fenced || w.awaits > 0 {
		return
	}
	if d.stop.Phase == handover.Serving {
		hooks.Do(w.self, func() {
			d.drained.Store(true)
			h.wake(w)
		})
	}
	for {
		facts := h.facts(w)
		next, step := d.stop.Next(facts)
		entered := next.Phase != d.stop.Phase
		d.stop = next
		switch step.Action {
		case handover.Wait:
			if entered { // the new phase may have another limit
				continue
			}
			h.settle(w)
			if !h.polling {
				h.polling = true
				h.self.SendAfter(handover.ReplyPoll, pollDepartures{})
			}
			return
		case handover.Depart:
			hooks.Depart(w.self, d.reason, courier{h, w, facts.Owed > 0 || h.hurries()})
		case handover.Mark:
			hooks.Do(w.self, func() { h.report(w, handover.Drained) })
		case handover.Stop:
			hooks.Do(w.self, func() {
				h.report(w, handover.Terminates)
				w.self.Stop(d.reason)
			})
		case handover.Kill:
			logqueue.Of(h.node).Error("worker killed: it did not stop in time", "pool", h.pool, "pid", w.PID.String(),
				"limit", facts.Shutdown)
			_ = banyan.SendExit(h.self, w.PID, banyan.ErrKill) // it may have exited
		}
	}
}

func (h *host) facts(w *worker) handover.Facts {
	d := w.departure
	info, _ := h.node.Info(w.PID) // if it has exited, its Exit follows
	f := handover.Facts{
		Now:     time.Now(),
		Goal:    handover.Move,
		Urgent:  d.urgent || isLeaving(h.node),
		Report:  handover.Report(d.report.Load()),
		Fenced:  true,
		Owed:    hooks.Owed(w.self),
		Handled: info.Turns,
	}
	if h.hurries() {
		f.Owed = 0
	}
	// A worker that owes replies can give them next to its successor, so it stops early only if its node must.
	if d.heir.IsZero() || d.drained.Load() || h.stopping || f.Owed > 0 && !f.Urgent {
		f.Goal = handover.Retire
	}
	patience := defaultPatience
	if c := h.config(); c != nil {
		patience = max(c.patience, 0)
	}
	switch phase := d.stop.Phase; {
	case h.stopping:
		f.Shutdown = patience
	case phase >= handover.Terminating:
		f.Shutdown = max(patience, stuckAfter)
	case !f.Urgent:
		f.Shutdown = forever
	case phase == handover.Quieting || phase == handover.Replying:
		f.Shutdown = patience
	default:
		f.Shutdown = max(patience, stuckAfter)
	}
	return f
}

// hurries reports whether deferred replies have had their share of the time of Node.Stop, which is a quarter. The rest
// is for queued casts and Terminate.
func (h *host) hurries() bool {
	deadline, stopping := hooks.StopDeadline(h.node)
	if stopping && h.hurryAt.IsZero() {
		h.hurryAt = time.Now().Add(time.Until(deadline) / 4)
	}
	return stopping && !time.Now().Before(h.hurryAt)
}

// report and wake run in the worker's process.
func (h *host) report(w *worker, r handover.Report) {
	w.departure.report.Store(uint32(r))
	h.wake(w)
}

func (h *host) wake(w *worker) { hooks.Do(h.self, func() { h.continueDeparture(w) }) }

// courier follows the departure of a worker. Its methods run in that process.
type courier struct {
	h        *host
	w        *worker
	abandons bool // the time for its deferred replies is over
}

func (c courier) Accepts(casts []turn.Leftover) bool {
	if c.w.departure.drained.Load() { // its successor has stopped waiting
		return false
	}
	if hooks.Owed(c.w.self) > 0 && !c.abandons {
		return false
	}
	if slices.ContainsFunc(casts, leftover.OfState) {
		return false
	}
	_, err := leftover.Pack(casts)
	return err == nil
}

func (c courier) Declined()    { c.h.report(c.w, handover.Declined) }
func (c courier) Terminating() { c.h.report(c.w, handover.Terminates) }

// Park need not wait, because the fence precedes the departure.
func (courier) Park() {}

func (c courier) Take(leftovers []turn.Leftover) {
	casts, err := leftover.Pack(slices.DeleteFunc(leftovers, leftover.OfState))
	if err != nil {
		logqueue.Of(c.h.node).Error("casts lost: they cannot be sent to another node", "pool", c.h.pool, "error", err)
	}
	c.w.departure.left.Store(&casts)
}

func (h *host) exited(w *worker) {
	if w.departure == nil {
		h.forget(w)
		return
	}
	w.departure.exited = true
	h.settle(w)
}

func (h *host) forget(w *worker) {
	if w.departure != nil {
		h.setHeir(w.departure, banyan.PID{})
	}
	delete(h.workers, w.PID)
	h.exitIfDone()
}

func (d *departure) casts() []leftover.Cast {
	if left := d.left.Load(); left != nil {
		return *left
	}
	return nil
}

// settle answers the heirs of a worker that has no backlog any more, and forgets one that has left nothing.
func (h *host) settle(w *worker) {
	d := w.departure
	if !d.exited && !d.drained.Load() {
		return
	}
	for _, heir := range d.waiting {
		_ = heir.reply.Reply(h.nextPart(d, heir.takeOver)) // it may have exited
	}
	d.waiting = nil
	if d.exited && (len(d.casts()) == 0 || d.taken && d.heir.IsZero()) {
		h.forget(w)
	}
}

// takeOver asks for the casts that a worker has left, from an offset on.
type takeOver struct {
	From, By banyan.PID
	Offset   int
}

// backlogPart is the reply to a takeOver.
type backlogPart struct {
	Casts []leftover.Cast
	More  bool
}

// Call replies when the worker will handle no more of its backlog.
func (m takeOver) Call(h *host, self *banyan.Self) (backlogPart, error) {
	w := h.workers[m.From]
	if w == nil {
		return backlogPart{}, nil
	}
	if w.departure == nil { // the coordinator's dismiss is late, or lost with it
		h.depart([]*worker{w}, m.By)
		h.setHeir(w.departure, m.By)
	}
	w.departure.waiting = append(w.departure.waiting, waitingHeir{m, banyan.Defer[backlogPart](self)})
	h.settle(w)
	return backlogPart{}, nil
}

func (h *host) nextPart(d *departure, m takeOver) backlogPart {
	casts := d.casts()
	if d.taken || m.By != d.heir || m.Offset < 0 || m.Offset >= len(casts) {
		return backlogPart{}
	}
	end := m.Offset
	for size := 0; end < len(casts) && size < partSize; end++ {
		size += casts[end].Size()
	}
	d.taken = end == len(casts)
	return backlogPart{casts[m.Offset:end], !d.taken}
}

// tookOver says that the last part has arrived, so the node that sent it may stop.
type tookOver struct{ From, By banyan.PID }

// Cast forgets the casts.
func (m tookOver) Cast(h *host, _ *banyan.Self) error {
	if w := h.workers[m.From]; w != nil && w.departure != nil && w.departure.heir == m.By {
		h.setHeir(w.departure, banyan.PID{})
		h.settle(w)
	}
	return nil
}

// queueTakeOver makes a worker wait for the casts of another, which the caller has counted in awaits.
func (h *host) queueTakeOver(w *worker, from banyan.PID) {
	hooks.Do(w.self, func() {
		fetchBacklog(w.self, h.pool, from)
		hooks.Do(h.self, func() {
			w.awaits--
			h.confirmTakeOver(tookOver{from, w.self.PID()})
			h.continueDeparture(w)
		})
	})
}

// confirmTakeOver persists, because the other host keeps the casts until then, or until the heir or its node is lost.
func (h *host) confirmTakeOver(m tookOver) {
	h.self.Go(func(ctx context.Context) error {
		_ = sendWhileFull(ctx, forever, func() error {
			return banyan.Cast(banyan.NoWait(ctx), hostAt(h.pool, m.From.Node), m)
		})
		return nil
	})
}

// fetchBacklog is a turn of a successor.
func fetchBacklog(self *banyan.Self, pool string, from banyan.PID) {
	log := logqueue.Of(self.Node())
	holder := hostAt(pool, from.Node)
	var casts []leftover.Cast
	for more := true; more; {
		part, err := callWhileFull(self, func() (backlogPart, error) {
			return banyan.Call(self, holder, takeOver{from, self.PID(), len(casts)}, banyan.Timeout(forever))
		})
		if err != nil {
			if !self.Ending() {
				log.Warn("worker continues without its predecessor's casts", "pool", pool, "error", err.Error())
			}
			casts = nil // the holder may offer all of them to another worker
			break
		}
		casts, more = append(casts, part.Casts...), part.More
	}
	leftovers, err := leftover.Unpack(self, casts)
	if err != nil {
		log.Error("casts lost: this build cannot decode them", "pool", pool, "messages", len(casts)-len(leftovers),
			"error", err)
	}
	hooks.InheritFirst(self, leftovers)
}

// offerCasts finds another heir for the casts of each worker whose successor has exited.
func (h *host) offerCasts() {
	for _, w := range h.workers {
		d := w.departure
		if d == nil || !d.exited || d.taken || !d.heir.IsZero() && d.offers == 0 {
			continue
		}
		d.offers++
		if d.offers > maxOffers || h.stopping {
			logqueue.Of(h.node).Error("casts lost: no successor has taken them", "pool", h.pool, "messages", len(d.casts()))
			h.forget(w)
			continue
		}
		v := h.dir.current()
		if v == nil || w.Slot >= len(v.bySlot) || v.bySlot[w.Slot].IsZero() {
			continue
		}
		if heir := v.bySlot[w.Slot]; heir != d.heir {
			h.setHeir(d, heir)
			if banyan.Cast(banyan.NoWait(h.self), hostAt(h.pool, heir.Node), offer{w.PID, heir}) != nil {
				h.setHeir(d, banyan.PID{}) // the next tick repeats the offer
			}
		}
	}
}

// offer asks a running worker to take over from one that has exited.
type offer struct{ From, To banyan.PID }

// Cast queues the takeover, unless the worker is leaving too.
func (m offer) Cast(h *host, _ *banyan.Self) error {
	if w := h.workers[m.To]; w != nil && w.departure == nil {
		w.awaits++
		h.queueTakeOver(w, m.From)
	}
	return nil
}

// staying returns the workers that have not been told to stop, the last slot first, as in a supervisor.
func (h *host) staying() (list []*worker) {
	for _, w := range h.workers {
		if w.departure == nil {
			list = append(list, w)
		}
	}
	slices.SortFunc(list, func(a, b *worker) int { return b.Slot - a.Slot })
	return list
}
