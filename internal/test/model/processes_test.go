// SPDX-License-Identifier: Apache-2.0

package model

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan"
)

// steps are what programs consist of.
var steps = []step{
	{name: "call", weight: 6, run: stepCall},
	{name: "call from a process", weight: 4, run: stepCallInside},
	{name: "cast", weight: 4, run: stepCast},
	{name: "call all", weight: 2, run: stepCallAll},
	{name: "exit", weight: 3, run: stepExit},
	{name: "stop", weight: 2, run: stepStop},
	{name: "monitor", weight: 5, run: stepMonitor},
	{name: "link", weight: 5, run: stepLink},
	{name: "name", weight: 4, run: stepName},
	{name: "load", weight: 5, run: stepLoad},
	{name: "odd message", weight: 2, run: stepOdd},
	{name: "timer", weight: 3, run: stepTimer},
	{name: "short life", weight: 2, run: stepShortLife},
}

// server gives a living server or plain process, a new one if need be.
func (w *world) some(r *rand.Rand, server bool) *subject {
	for range 10 {
		if s := w.pick(r); s != nil && s.ref.IsZero() != server && s.alive() && !s.ending() {
			return s
		}
	}
	for {
		if s := w.spawn(r, w.nodes[r.IntN(len(w.nodes))]); s == nil || s.ref.IsZero() != server {
			return s
		}
	}
}

func stepCall(w *world, r *rand.Rand) {
	to, m := w.some(r, true), w.newWork(r, kind(r.IntN(int(kinds))))
	w.call(outside(w.nodes[0]), nil, to, m, time.Duration(1+r.IntN(2000))*time.Millisecond)
}

func stepCallInside(w *world, r *rand.Rand) {
	by := w.some(r, r.IntN(2) == 0)
	to := w.some(r, true)
	m := w.newWork(r, kind(r.IntN(int(kinds))))
	d := time.Duration(1+r.IntN(2000)) * time.Millisecond
	if by == to {
		return
	}
	_ = by.in(func(self *banyan.Self) error { w.call(self, by, to, m, d); return nil })
}

func stepCast(w *world, r *rand.Rand) {
	to, k := w.some(r, true), answers
	if r.IntN(4) == 0 {
		k = kind(r.IntN(int(kinds)))
	}
	for range 1 + r.IntN(4)*r.IntN(100) {
		m := w.newWork(r, k)
		if err := banyan.Cast(outside(to.n), to.ref, m); err != nil {
			w.mu.Lock()
			w.jobs[m.ID].undone = text(err)
			w.mu.Unlock()
		}
	}
}

func stepCallAll(w *world, r *rand.Rand) {
	var refs []banyan.Ref[*server]
	to := map[banyan.PID]*subject{}
	for range 1 + r.IntN(5) {
		s := w.some(r, true)
		if ref, err := banyan.RefOf[*server](w.nodes[0], s.pid); err == nil && to[s.pid] == nil {
			refs, to[s.pid] = append(refs, ref), s
		}
	}
	began, wanted, got := time.Now(), r.IntN(len(refs)+1), map[banyan.PID]bool{}
	for reply := range banyan.CallAll(outside(w.nodes[0]), banyan.Refs(refs...), nap{time.Duration(r.IntN(50)) * time.Millisecond}, banyan.Timeout(time.Second)) {
		if got[reply.From] || to[reply.From] == nil {
			w.broke("CallAll gives one reply for each process")
		}
		got[reply.From] = true
		if len(got) == wanted {
			break
		}
	}
	w.mu.Lock()
	late := w.late(began.Add(time.Second))
	w.mu.Unlock()
	if late {
		w.broke("CallAll ends at its deadline, one second; it took %v", time.Since(began))
	}
}

func stepExit(w *world, r *rand.Rand) {
	s, why := w.pick(r), reason(r)
	if s == nil {
		return
	}
	if r.IntN(3) == 0 {
		why = banyan.ErrKill
		w.mu.Lock()
		s.killed = true
		w.mu.Unlock()
	}
	if err := banyan.SendExit(outside(s.n), s.pid, why); err != nil {
		w.broke("an exit signal can be sent: %v", text(err))
	}
	if why == banyan.ErrKill || !s.traps && why != banyan.ErrNormal {
		w.mu.Lock()
		if s.signalled.IsZero() {
			s.signalled = time.Now()
		}
		w.mu.Unlock()
	}
}

func stepStop(w *world, r *rand.Rand) {
	s, why, how := w.some(r, r.IntN(2) == 0), reason(r), r.IntN(3)
	_ = s.in(func(self *banyan.Self) error {
		switch {
		case how == 0:
			panic(why)
		case how == 1 && !s.ref.IsZero():
			self.Stop(why)
			return nil
		}
		if why == banyan.ErrNormal { // nil would go on
			return fmt.Errorf("a crash")
		}
		return why
	})
}

func stepMonitor(w *world, r *rand.Rand) {
	by := w.some(r, r.IntN(2) == 0)
	of := w.pick(r)
	then := r.IntN(4)
	wait := time.Duration(r.IntN(100)) * time.Millisecond
	if of == nil || by == of {
		return
	}
	_ = by.in(func(self *banyan.Self) error {
		ref := self.Monitor(of.pid)
		w.mu.Lock()
		by.watching[ref] = of
		w.mu.Unlock()
		if then != 0 {
			return nil
		}
		rest(wait)
		self.Demonitor(ref)
		w.mu.Lock()
		by.silenced[ref] = true
		w.mu.Unlock()
		return nil
	})
}

func stepLink(w *world, r *rand.Rand) {
	by, to, unlink := w.some(r, r.IntN(2) == 0), w.some(r, r.IntN(2) == 0), r.IntN(3) != 0
	if by == to {
		return
	}
	_ = by.in(func(self *banyan.Self) error {
		if err := self.Link(to.pid); err != nil {
			return nil // dying
		}
		if unlink {
			self.Unlink(to.pid)
		}
		return nil
	})
	if r.IntN(2) == 0 {
		_ = to.in(func(self *banyan.Self) error {
			self.Unlink(by.pid)
			_ = self.Link(by.pid)
			return nil
		})
	}
}

func stepName(w *world, r *rand.Rand) {
	s, name := w.some(r, r.IntN(2) == 0), banyan.Atom(fmt.Sprint("name", r.IntN(4)))
	w.mu.Lock()
	if had := w.named[name]; had != nil && had.downs == 0 && r.IntN(4) != 0 {
		s = had // it is given back
	}
	w.named[name] = s
	w.mu.Unlock()
	for range 1 + r.IntN(4) {
		if r.IntN(2) == 0 {
			s.n.Unregister(name)
		} else if err := s.n.Register(name, s.pid); err != nil && !errors.Is(err, banyan.ErrNameTaken) && !errors.Is(err, banyan.ErrNoProcess) {
			w.broke("a name is given, taken, or for no process: %v", err)
		}
	}
}

func stepLoad(w *world, r *rand.Rand) {
	s := w.some(r, r.IntN(4) == 0)
	for range 1 + r.IntN(30) {
		m := load{make([]byte, r.IntN(200<<10))}
		size := int64(len(m.Bytes))
		w.mu.Lock()
		s.owed += size
		s.offered += size
		w.mu.Unlock()
		err := banyan.Send(outside(s.n), s.pid, m)
		w.mu.Lock()
		s.offered -= size
		if err != nil {
			s.owed -= size
		}
		owed := s.owed - s.offered
		w.mu.Unlock()
		// A queue fills while another one is handled, whose message in the handler counts still.
		if s.limits.Bytes != 0 && err == nil && s.takesMessages() && owed > 2*s.limits.Bytes+200<<10 {
			w.broke("a mailbox is bounded by bytes: %d wait in one of %d", owed, s.limits.Bytes)
			return
		}
		if r.IntN(3) == 0 {
			rest(time.Millisecond)
		}
	}
	if r.IntN(2) == 0 {
		_ = banyan.Send(outside(s.n), s.pid, drain{})
	}
}

func stepOdd(w *world, r *rand.Rand) {
	s, m := w.some(r, r.IntN(2) == 0), odd{Mood: mood(r.IntN(int(moods))), P: new(int)}
	defer func() { _ = recover() }() // Clone may panic, in who sends
	_ = banyan.Send(outside(s.n), s.pid, m)
}

func stepTimer(w *world, r *rand.Rand) {
	s, d, stop := w.some(r, r.IntN(2) == 0), time.Duration(r.IntN(300))*time.Millisecond, r.IntN(3) == 0
	_ = s.in(func(self *banyan.Self) error {
		due, fired := time.Now().Add(d), 0
		t := self.SendAfter(d, func() error {
			w.mu.Lock()
			fired++
			n := fired
			w.mu.Unlock()
			if n > 1 || time.Now().Before(due) {
				w.broke("a timer fires once, when it should")
			}
			return nil
		})
		if stop && !t.Stop() && d > 0 {
			w.broke("a timer that is stopped before it fires says so")
		}
		return nil
	})
}

// stepShortLife kills a process that has hardly begun.
func stepShortLife(w *world, r *rand.Rand) {
	s := w.spawn(r, w.nodes[r.IntN(len(w.nodes))])
	w.mu.Lock()
	s.killed = true
	w.mu.Unlock()
	_ = banyan.SendExit(outside(s.n), s.pid, banyan.ErrKill)
}
