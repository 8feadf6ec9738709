// SPDX-License-Identifier: Apache-2.0

package model

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan"
)

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

// subject is a process of the program, as the ledger knows it. Guarded by the world's mu, but for what never changes.
type subject struct {
	w      *world
	n      *banyan.Node
	pid    banyan.PID
	ref    banyan.Ref[*server] // zero for a plain process
	traps  bool
	limits banyan.Limits

	running    int       // handlers
	killed     bool      // somebody tried to, or its node is stopped
	contends   bool      // for a global name: where clusters meet again, it may be killed
	signalled  time.Time // a signal that ends it had been sent by then
	overtaken  bool      // a kill came between the call of a handler and its first line
	terminated int
	ended      time.Time // when its witness heard of it
	downs      int       // how often
	reason     error
	silenced   map[banyan.Reference]bool // monitors that it has ended
	heard      map[banyan.Reference]int  // its monitors that fired
	watching   map[banyan.Reference]*subject
	exits      map[banyan.PID]int
	owed       int64 // bytes of messages that it was sent and has not taken yet
	offered    int64 // those of them whose senders do not know yet whether there was room
}

func (s *subject) String() string { return s.pid.String() }

// server is the state of a server of the program.
type server struct{ s *subject }

// do runs a function in a process. It never leaves its node.
type do struct{ f func(self *banyan.Self) error }

func (do) Immutable() {}

func (m do) Cast(s *server, self *banyan.Self) error {
	defer s.s.enter("a function")()
	return m.f(self)
}

// enter notes that a handler begins; what it returns, that it ends.
func (s *subject) enter(what string) (leave func()) {
	w := s.w
	w.mu.Lock()
	s.running++
	overdue := !s.signalled.IsZero() && w.late(s.signalled)
	gone, ended, why := s.downs > 0, s.ended, s.reason
	// A kill does not wait for a handler, and this line is in one. So one handler may get here after the Down of a
	// kill, but no time passes on its way.
	if gone && s.mayBeKilled() && errors.Is(why, banyan.ErrKilled) && time.Since(ended) == 0 && !s.overtaken {
		gone, s.overtaken = false, true
	}
	w.mu.Unlock()
	if overdue {
		w.broke("after a deadly signal the server handles no further message: it began %s", what)
	}
	if gone {
		w.broke("the dead do nothing: a process began %s after its monitor had fired, %v ago, with %v",
			what, time.Since(ended), text(why))
	}
	return func() {
		w.mu.Lock()
		s.running--
		w.mu.Unlock()
	}
}

// Info takes signals, timers and values.
func (v *server) Info(self *banyan.Self, m any) error {
	defer v.s.enter("a value")()
	return v.s.take(self, m)
}

// take notes a message that is no job.
func (s *subject) take(self *banyan.Self, m any) error {
	w := s.w
	switch m := m.(type) {
	case do:
		return m.f(self)
	case func() error:
		return m()
	case banyan.Down:
		w.mu.Lock()
		s.heard[m.Monitor]++
		n, silenced := s.heard[m.Monitor], s.silenced[m.Monitor]
		w.mu.Unlock()
		if n > 1 {
			w.broke("a monitor fires once: this one did %d times", n)
		}
		if silenced {
			w.broke("after Demonitor no Down comes: one came")
		}
	case banyan.Exit:
		w.mu.Lock()
		s.exits[m.From]++
		w.mu.Unlock()
		if !s.traps {
			w.broke("an exit signal is a message for a process that traps exits only")
		}
	case load:
		w.mu.Lock()
		s.owed -= int64(len(m.Bytes))
		w.mu.Unlock()
	case odd:
		if m.Mood == panicsInHandler {
			panic("Info does not like it")
		}
	}
	return nil
}

// Terminate saves something in another server, as real ones do.
func (v *server) Terminate(self *banyan.Self, _ error) {
	s, w := v.s, v.s.w
	w.mu.Lock()
	s.terminated++
	n := s.terminated
	w.mu.Unlock()
	if n > 1 {
		w.broke("Terminate is called once, not %d times", n)
	}
	began := time.Now()
	_, err := banyan.Call(self, w.steadyOn(s.n), save{time.Duration(s.pid.ID%3) * 300 * time.Millisecond})
	w.mu.Lock()
	excuse := s.mayBeKilled() || w.excused(began) > time.Second
	w.mu.Unlock()
	if err != nil && !excuse {
		w.broke("a server can save its state in Terminate: its call there ended with %T %v", err, text(err))
	}
	if s.pid.ID%11 == 0 {
		panic("Terminate does not like it")
	}
}

func (w *world) steadyOn(n *banyan.Node) banyan.Ref[*server] {
	for i := range w.nodes {
		if w.nodes[i] == n {
			return w.steady[i]
		}
	}
	panic("no such node")
}

// nap is a call that takes a while.
type nap struct{ D time.Duration }

func (m nap) Call(*server, *banyan.Self) (int, error) { rest(m.D); return 1, nil }

// save is a call that is answered after a while, beside others.
type save struct{ D time.Duration }

func (m save) Call(_ *server, self *banyan.Self) (int, error) {
	reply := banyan.Defer[int](self)
	time.AfterFunc(m.D, func() { _ = reply.Reply(1) })
	return 0, nil
}

// begin starts what a node of the program has from the beginning: a steady server, and a witness.
func (w *world) begin(n *banyan.Node) {
	s := w.newSubject(n)
	ref, err := banyan.SpawnState(n, &server{s})
	if err != nil {
		w.t.Fatal(err)
	}
	s.pid, s.ref = ref.PID(), ref
	w.steady = append(w.steady, ref)
	w.witness = append(w.witness, newWitness(w, n))
}

// end ends what begin has started, and all subjects.
func (w *world) end() {
	w.mu.Lock()
	subjects := w.subjects
	for _, s := range subjects {
		s.killed = true
	}
	w.mu.Unlock()
	for _, s := range subjects {
		_ = banyan.SendExit(outside(s.n), s.pid, banyan.ErrKill)
	}
	for _, end := range w.owned {
		end()
	}
	for i, n := range w.nodes {
		_ = banyan.SendExit(outside(n), w.steady[i].PID(), banyan.ErrKill)
		_ = banyan.SendExit(outside(n), w.witness[i].pid, banyan.ErrKill)
	}
}

func (w *world) newSubject(n *banyan.Node) *subject {
	return &subject{w: w, n: n, silenced: map[banyan.Reference]bool{}, heard: map[banyan.Reference]int{}, watching: map[banyan.Reference]*subject{}, exits: map[banyan.PID]int{}}
}

// witness monitors all subjects of its node.
type witness struct {
	w   *world
	n   *banyan.Node
	pid banyan.PID
}

func newWitness(w *world, n *banyan.Node) *witness {
	v := &witness{w: w, n: n}
	pid, err := banyan.Go(n, func(self *banyan.Self) error {
		refs := map[banyan.Reference]*subject{}
		for {
			m, err := self.Receive(self)
			if err != nil {
				return err
			}
			switch m := m.(type) {
			case *subject:
				refs[self.Monitor(m.pid)] = m
			case banyan.Down:
				s := refs[m.Monitor]
				if s == nil {
					w.broke("a monitor that nobody made fired")
					continue
				}
				w.mu.Lock()
				s.downs++
				s.ended, s.reason = time.Now(), m.Reason
				n := s.downs
				w.mu.Unlock()
				if n > 1 {
					w.broke("a monitor fires once, not %d times", n)
				}
			}
		}
	})
	if err != nil {
		w.t.Fatal(err)
	}
	v.pid = pid
	return v
}

// Immutable lets a subject travel to its witness as it is.
func (*subject) Immutable() {}

// add makes a subject known, and watched.
func (w *world) add(s *subject) {
	for i, n := range w.nodes {
		if n == s.n {
			_ = banyan.Send(outside(n), w.witness[i].pid, s)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.subjects = append(w.subjects, s)
	w.byPID[s.pid] = s
}

// spawn starts a process of the program: a server or a plain process.
func (w *world) spawn(r *rand.Rand, n *banyan.Node) *subject {
	s := w.newSubject(n)
	var opts []banyan.SpawnOption
	if r.IntN(3) == 0 {
		s.traps = true
		opts = append(opts, banyan.TrapExits())
	}
	if r.IntN(3) == 0 {
		s.limits = banyan.Limits{Messages: 5 + r.IntN(50), Bytes: 1 << 20}
		opts = append(opts, banyan.Mailbox(s.limits))
	}
	if r.IntN(2) == 0 {
		ref, err := banyan.SpawnState(n, &server{s}, opts...)
		if err != nil {
			w.unable("a process can be started", err)
			return nil
		}
		s.pid, s.ref = ref.PID(), ref
	} else {
		pid, err := banyan.Go(n, s.live, opts...)
		if err != nil {
			w.unable("a process can be started", err)
			return nil
		}
		s.pid = pid
	}
	w.add(s)
	return s
}

// drain orders a plain process to take what it has left so far.
type drain struct{}

// live is a plain process of the program: it leaves loads until it is told to take them, and has matchers that panic.
func (s *subject) live(self *banyan.Self) error {
	defer s.enter("its function")()
	leave := banyan.When(func(m any) bool {
		switch m := m.(type) {
		case load:
			return false
		case odd:
			if m.Mood == panicsInMatcher {
				panic(m)
			}
		}
		return true
	})
	for {
		m, err := s.receive(self, leave)
		if err != nil {
			return err
		}
		if _, ok := m.(drain); ok {
			for {
				m, err := self.Receive(banyan.Within(self, time.Millisecond), banyan.OfType[load]())
				if errors.Is(err, banyan.ErrTimeout) {
					break
				}
				if err != nil {
					return err
				}
				if err := s.take(self, m); err != nil {
					return err
				}
			}
			continue
		}
		if err := s.take(self, m); err != nil {
			return err
		}
	}
}

// receive is Receive; a message whose matcher panics must still be there, and is taken.
func (s *subject) receive(self *banyan.Self, match banyan.Matcher) (m any, err error) {
	defer func() {
		if v := recover(); v != nil {
			if _, ok := v.(odd); !ok {
				panic(v)
			}
			m, err = self.Receive(banyan.Within(self, time.Millisecond), banyan.OfType[odd]())
			if errors.Is(err, banyan.ErrTimeout) {
				s.w.broke("a message whose matcher panicked is still there: it is lost")
				m, err = nil, nil
			}
		}
	}()
	return self.Receive(self, match)
}

// pick takes one of the subjects, dead ones too; nil if there is none yet.
func (w *world) pick(r *rand.Rand) *subject {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.subjects) == 0 {
		return nil
	}
	return w.subjects[r.IntN(len(w.subjects))]
}

// in sends a function to a process, which runs it when it gets there. An error: its mailbox is full, or it is dead.
func (s *subject) in(f func(self *banyan.Self) error) error {
	if s.ref.IsZero() {
		return banyan.Send(outside(s.n), s.pid, do{f})
	}
	return banyan.Cast(outside(s.n), s.ref, do{f})
}

// mayBeKilled reports whether a kill is no surprise: name servers that lost messages part, and find two processes of a
// name when they meet. With mu held.
func (s *subject) mayBeKilled() bool { return s.killed || s.contends }

// alive reports whether the subject's node still knows it.
func (s *subject) alive() bool {
	_, ok := s.n.Info(s.pid)
	return ok
}

// takesMessages is false also while it ends: what it is sent then is dropped.
func (s *subject) takesMessages() bool {
	i, ok := s.n.Info(s.pid)
	return ok && i.Status != "exiting"
}

// audit looks whether the ledger adds up, now that all rest.
func (w *world) audit() {
	w.mu.Lock()
	subjects := append([]*subject(nil), w.subjects...)
	w.mu.Unlock()
	for _, s := range subjects {
		alive := s.alive()
		w.mu.Lock()
		downs, reason, ended := s.downs, s.reason, s.terminated
		server, killed, signalled := !s.ref.IsZero(), s.mayBeKilled(), !s.signalled.IsZero()
		missed := 0
		for ref, of := range s.watching {
			if alive && !s.silenced[ref] && s.heard[ref] == 0 && of.downs > 0 {
				missed++
				w.t.Logf("%v (plain: %v) does not know that %v ended at %v with %T", s, s.ref.IsZero(), of, of.ended, of.reason)
			}
		}
		w.mu.Unlock()
		switch {
		case alive && downs > 0:
			w.broke("a monitor fires when its process is dead: this one lives")
		case !alive && downs == 0:
			w.broke("a monitor fires for every way to end: a process is gone and its witness does not know")
		case !alive && server && !killed && ended == 0:
			w.broke("Terminate is called however a server ends, but not after a kill: it was not, for %T %v", reason, text(reason))
		case alive && signalled:
			w.broke("a deadly signal ends a process: it lives")
		}
		if missed > 0 {
			w.broke("a monitor fires for every way to end: %d of a living process did not", missed)
		}
	}
	w.auditLinks(subjects)
	w.auditJobs()
}

// auditRoom fills the mailboxes of plain processes, which are empty once they have taken what they left.
func (w *world) auditRoom() {
	var idle []*subject
	for _, s := range w.subjects {
		if s.ref.IsZero() && s.limits.Messages > 0 && s.alive() {
			if banyan.Send(outside(s.n), s.pid, drain{}) == nil { // else it is full of what it has left
				idle = append(idle, s)
			}
		}
	}
	rest(calm)
	for _, s := range idle {
		for i := range s.limits.Messages {
			if err := banyan.Send(outside(s.n), s.pid, load{}); err != nil {
				w.unable("an empty mailbox takes as many messages as it may hold", err)
				w.t.Logf("%d of %d", i, s.limits.Messages)
				break
			}
		}
	}
}

// auditLinks looks whether links are known at both ends, or at none.
func (w *world) auditLinks(subjects []*subject) {
	linked := map[[2]banyan.PID]bool{}
	for _, s := range subjects {
		if info, ok := s.n.Info(s.pid); ok {
			for _, to := range info.Links {
				linked[[2]banyan.PID{s.pid, to}] = true
			}
		}
	}
	for l := range linked {
		switch to := w.byPID[l[1]]; {
		case to == nil:
		case !to.alive():
			w.broke("a linked process gets one exit signal: a living one is linked with a dead one")
		case !linked[[2]banyan.PID{l[1], l[0]}]:
			w.broke("a link works both ways round: one end does not know of it")
		}
	}
}

// exits of many kinds, some with methods that panic.
func reason(r *rand.Rand) error {
	return []error{banyan.ErrNormal, banyan.ErrShutdown, errors.New("a crash"), (*oddError)(nil), oddValue{}, fmt.Errorf("wrapped: %w", (*oddError)(nil)),
		banyan.Shutdown((*oddError)(nil)), banyan.ErrKilled}[r.IntN(8)]
}

// oddError is an error whose method panics for nil, as most do.
type oddError struct{ text string }

func (e *oddError) Error() string { return e.text }

// oddValue is an error whose method always panics.
type oddValue struct{ text *string }

func (e oddValue) Error() string { return *e.text }

// load is a message of some size.
type load struct{ Bytes []byte }

// odd is a message whose methods may panic.
type odd struct {
	Mood mood
	P    *int // so that it has to be copied
}

type mood int

const (
	_ mood = iota
	panicsInClone
	panicsInMatcher
	panicsInHandler
	moods
)

// Clone panics in some moods.
func (o odd) Clone() odd {
	if o.Mood == panicsInClone {
		panic("Clone does not like it")
	}
	return o
}

var _ = context.Background
