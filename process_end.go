// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"log/slog"
	"reflect"
	"runtime/debug"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/internal/sched"
)

var errNoParent = errors.New("Linked and Monitored need a process that spawns: pass self instead of the node")

// Terminator is what a server's state may have to clean up. Terminate is called in the process, with the exit reason,
// whenever the process ends by itself, by an error or panic, or by an exit signal; not after a kill.
// Unlike in OTP, the server need not trap exits. After a panic, the state may be half updated.
type Terminator interface {
	Terminate(self *Self, reason error)
}

// CrashReport is what is known of a process that ended abnormally, or could not start.
type CrashReport struct {
	PID         PID
	Name        Atom   // registered name, if any
	Kind        string // the server's type
	Reason      error
	LastMessage string // type of the message it was handling, if any
	Stack       string // of a panic
	Start       bool   // it did not come up
}

// Log writes the one record of a crash. outcome says what became of it.
func (r CrashReport) Log(l *slog.Logger, outcome string) {
	msg := "process crashed"
	if r.Start {
		msg = "process failed to start"
	}
	args := []any{"pid", r.PID.String(), "name", string(r.Name), "kind", r.Kind, "reason", guard.ErrorText(r.Reason),
		"last_message", r.LastMessage, "outcome", outcome, "stack", r.Stack}
	known := args[:0]
	for i := 0; i < len(args); i += 2 {
		if args[i+1] != "" {
			known = append(known, args[i], args[i+1])
		}
	}
	l.Error(msg, known...)
}

// textError is the type of what errors.New makes. Its methods are sound, and nobody else has a nil of it.
var textError = reflect.TypeOf(ErrNormal)

// soundReason is an exit reason that others can look at. All who are linked or watch do, and the runtime for them; so where the
// methods of an error panic, as those of a typed nil do, a plain error takes its place before anybody hears of it.
func soundReason(err error) error {
	switch e := err.(type) {
	case *TermError:
		if e != nil {
			return err // erpc's answers, which may be large
		}
	case *PanicError:
		switch {
		case e == nil:
		case guard.IsSound(e.Err):
			return err
		default:
			return &PanicError{Value: e.Value, Stack: e.Stack}
		}
	case *shutdownError:
		if !guard.IsSound(e.reason) {
			return &shutdownError{soundReason(e.reason)}
		}
	}
	if reflect.TypeOf(err) == textError {
		return err
	}
	return guard.Sound(err)
}

// crashed is called when a turn was left by a panic or by runtime.Goexit (v is nil then).
func (p *Self) crashed(v any) {
	p.stopped, p.stopWhy = true, panicReason(v)
	p.finish()
}

func panicReason(v any) error {
	if v == nil {
		return &PanicError{Value: ErrGoexit.Error(), Stack: string(debug.Stack()), Err: ErrGoexit}
	}
	err, _ := v.(error)
	return soundReason(&PanicError{Value: guard.Text(v), Stack: string(debug.Stack()), Err: err})
}

// finish ends a process on its own turn: Terminate, then death, then what is left in the batch.
func (p *Self) finish() {
	st := p.starting.Load()
	p.mu.Lock()
	reason, d := p.exit, p.departing()
	last := !p.dead.Load() && !p.ending && st == nil
	if last {
		p.ending = true // from here on exit signals do nothing: what Terminate calls must not be broken off
	}
	p.mu.Unlock()
	if p.stopped && (reason == nil || st != nil) {
		reason = p.reasonOfStop(soundReason(reasonOrNormal(p.stopWhy)))
	}
	if reason == nil && d != nil {
		reason = d.reason
	}
	if reason == nil { // see stopAfterTurn
		reason = ErrShutdown
	}
	defer func() { // deferred, because Terminate may call runtime.Goexit
		p.declareDead(reason)
		p.drop()
		p.node.zombies.remove(p)
		if st != nil {
			st.report(reason, p.co.Load())
		}
	}()
	if last {
		if c := p.cur.Load(); c != nil && p.outlives() && p.cur.CompareAndSwap(c, nil) {
			// Its handler panicked. The caller is told at the end, and his deadline does not bound what Terminate does.
			_ = p.addTicket(c, p.curGen) // an error: killed meanwhile, and the caller is told
		}
		if p.hasTurn {
			p.endTurnContext()
		}
		g := p.gate()
		if g != nil {
			g.Terminating(reason)
		}
		if d != nil {
			d.Terminating()
			defer p.park(d)
		}
		p.terminate(&reason)
		if g != nil {
			g.Terminated(reason)
		}
	}
}

// outlives reports whether code of the user's may run between the handler and the process's end.
func (p *Self) outlives() bool {
	_, cleans := p.state.(Terminator)
	return cleans || p.hooks != 0
}

// terminate calls the server's Terminate; a panic in it replaces the reason.
func (p *Self) terminate(reason *error) {
	t, ok := p.state.(Terminator)
	if !ok {
		return
	}
	ok = false
	defer func() {
		if !ok {
			*reason = panicReason(recover())
		}
	}()
	t.Terminate(p, *reason)
	ok = true
}

// declareDead makes the process dead for everybody else: the first call counts. Its name is free before links and
// monitors hear of it, so that a supervisor can restart it under that name at once.
func (p *Self) declareDead(reason error) {
	n := p.node
	co, mine := p.mine()
	if !mine {
		co = nil
	}
	p.mu.Lock()
	if p.dead.Load() {
		p.mu.Unlock()
		return
	}
	p.dead.v.Store(hasEnded)
	if p.exit == nil {
		p.exit = reason
	}
	own := p.ownExit
	killedInStart := p.killed && p.starting.Load() != nil // a start timeout writes its own record
	rel := p.ext
	p.ext = nil
	if rel != nil && rel.gate != nil && !mine { // its handler may still be running, and may ask who it is
		p.ext = &relations{formerGate: rel.gate, interrupted: true}
	}
	outer := p.takeOuter()
	var first envelope
	if p.firstState == firstFull {
		first, p.first, p.firstState = p.first, envelope{}, firstEmpty
	}
	var behind []envelope
	if p.killed && p.plain == nil && p.inner != nil { // its runner may never come back to them
		behind = p.inner.calls()
	}
	left := 0
	if rel != nil && rel.idleStop != nil {
		left = p.countLeft(rel.idleStop, first, outer, mine)
	}
	departs := rel != nil && rel.departure != nil
	if departs {
		rel.leave = rel.departure.Take
	}
	leaves := rel != nil && rel.leave != nil && mine && !p.killed &&
		(!Abnormal(reason) || departs || rel.gate != nil && p.starting.Load() == nil) // a gate keeps the casts behind a crash
	if departs && p.ending { // its runner has left the mailbox, so a kill in Terminate need not lose the casts
		leaves = true
	}
	var notes []envelope
	if leaves {
		notes = p.takeNotes(&first, outer)
	}
	p.unchargeAll()
	room := p.takeRoom()
	did, why := p.stats, reasonOrNormal(p.exit)
	p.mu.Unlock()

	pausepoint.Here("end: dead, still found by its number")
	if mine {
		did.out += uint64(p.sent) // of the batch that it did not finish
	}
	if left > 0 {
		rel.idleStop.dropped(left)
	}
	if leaves {
		p.guarded("what it has left", func() { rel.leaveNotes(p, notes, !Abnormal(reason)) })
	}
	n.procs.remove(p, did, why)
	pausepoint.Here("end: not found by its number, names taken")
	if rel != nil {
		for _, name := range rel.names {
			n.names.release(name, p)
		}
	}
	if mine && !killedInStart && (p.stopped || own) && Abnormal(reason) && !isAnswer(reason) { // not for one that a link's end or a kill took along
		p.reportCrash(rel, reason)
	}
	if rel != nil && rel.gate != nil {
		p.guarded("exit of a placed process", func() { rel.gate.Exit(reasonOrNormal(reason)) })
	}
	if c := p.cur.Load(); c == nil {
		// it served no call
	} else if mine {
		if p.cur.CompareAndSwap(c, nil) {
			p.failCall(c, p.curGen, reason, co)
		}
	} else {
		p.abandon(c)
	}
	if rel != nil {
		rel.tell(p, reason, mine, co)
	}
	room.wakeAll(co)
	for i := range behind {
		p.reject(&behind[i], reason)
	}
	if first.rec != nil {
		p.reject(&first, reason)
	}
	if outer != nil {
		for i := range outer.env {
			p.reject(&outer.env[i], reason)
			outer.env[i] = envelope{}
		}
		outer.recycle()
	}
}

// failCall tells the caller of a call that had begun. On the way to another node the methods of the reason are called,
// which may panic.
func (p *Self) failCall(c *call, gen uint32, reason error, co *sched.Coro) {
	err := &ProcessError{p.pid, reason, true}
	if c.remote == nil {
		c.fail(gen, err, true, co)
		return
	}
	p.guarded("answer to a caller", func() { c.fail(gen, err, true, co) })
}

// isAnswer reports whether a process ended with what it was started for.
func isAnswer(reason error) bool {
	t, ok := reason.(*TermError)
	return ok && t.Answer
}

// abandon tells the caller of the call being served that the process is dead, while the handler still runs. The call may
// end and be used again meanwhile, so nothing of it is written.
func (p *Self) abandon(c *call) {
	gen := uint32(c.state.Load() >> callGen)
	if p.cur.Load() != c {
		return
	}
	if c.remote != nil {
		c.remote.answer(c, gen, nil, &ProcessError{p.pid, ErrKilled, true}, Load{})
		return
	}
	c.end(gen, callGone|callKilled, nil)
}

// drop rejects what the runner had taken.
func (p *Self) drop() {
	p.cur.Store(nil)
	p.mu.Lock()
	b := p.inner
	p.inner = nil
	stop := p.stopWatcher()
	p.mu.Unlock()
	if b != nil {
		if stop != nil {
			stop.dropped(countUnanswered(b.env[b.pos:]))
		}
		reason := p.exitReason()
		for i := b.pos; i < len(b.env); i++ {
			p.reject(&b.env[i], reason)
		}
		b.free()
	}
	p.state = nil
	if p.own != nil {
		p.node.calls.put(p.own)
		p.own = nil
	}
}

// reject answers a call that nobody will handle.
func (p *Self) reject(e *envelope, reason error) {
	if e.rec == nil || e.rec == doRecord { // a function of the runtime is no message
		return
	}
	if e.rec.kind == kindCall {
		(*call)(e.ptr).fail(e.gen, &ProcessError{p.pid, reason, false}, false, nil)
		return
	}
	p.node.deadLetters.Add(1)
}

// reportCrash writes the record, or has it written. What others do there (an error's text, a log handler) may panic, and
// must not keep the process from dying.
func (p *Self) reportCrash(rel *relations, reason error) {
	p.guarded("crash report", func() { p.crashReport(rel, reason) })
}

// guarded does a part of what the end of a process needs: a panic in it must not keep the other parts from being done.
func (p *Self) guarded(what string, f func()) {
	if e := guard.Call(f); e != nil {
		logqueue.Of(p.node).Error(what+" failed", "pid", p.pid.String(), "kind", p.kind.name, "panic", e.Value, "stack", e.Stack)
	}
}

func (p *Self) crashReport(rel *relations, reason error) {
	r := CrashReport{PID: p.pid, Kind: p.kind.name, Reason: reason, Start: p.starting.Load() != nil, LastMessage: p.lastMessage()}
	if rel != nil && rel.last != "" {
		r.LastMessage = rel.last
	}
	var pe *PanicError
	if errors.As(reason, &pe) {
		r.Stack = pe.Stack
	}
	if rel != nil && len(rel.names) > 0 {
		r.Name = rel.names[0]
	}
	var child *procinfo.Child
	if rel != nil {
		child = rel.child
	}
	p.node.crashes.add(r, child)
	if rel != nil && rel.onCrash != nil {
		rel.onCrash(r)
		return
	}
	r.Log(logqueue.Of(p.node), "not supervised")
}

// noteLast keeps the type of the message whose handler ended the process, if that is a crash.
func (p *Self) noteLast(e *envelope) {
	if e.rec == nil || !Abnormal(p.stopWhy) {
		return
	}
	p.mu.Lock()
	if r := p.related(); r.last == "" { // else a behaviour was running another one
		r.last = e.rec.typeName(e)
	}
	p.mu.Unlock()
}

// lastMessage is the type of what the process was handling when it crashed.
func (p *Self) lastMessage() string {
	if _, ok := p.mine(); !ok {
		return ""
	}
	if b := p.inner; b != nil && b.pos > 0 && b.env[b.pos-1].rec != nil {
		e := &b.env[b.pos-1]
		return e.rec.typeName(e)
	}
	if p.firstState == firstBusy && p.first.rec != nil {
		return p.first.rec.typeName(&p.first)
	}
	return ""
}

// exitReason is why the process died, or is about to.
func (p *Self) exitReason() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return reasonOrNormal(p.exit)
}

// kill declares the process dead at once, whatever it is doing. If it is in a handler it becomes a zombie: refused
// everywhere, and listed until the handler returns.
// It reports whether it was this kill that ended the process.
func (p *Self) kill(reason error) bool {
	p.mu.Lock()
	if p.dead.Load() || p.killed {
		p.mu.Unlock()
		return false
	}
	p.killed = true
	asleep := !p.scheduled
	running := !asleep || p.plain != nil
	p.scheduled = true // nobody else may start a turn
	if running {
		p.node.zombies.add(p)
	}
	p.exit = reason
	w := p.waiting
	if w != nil {
		w.interrupt(reason)
	} else if p.plain != nil {
		p.node.sched.Recall() // it may have lent its goroutine to whom it calls
	}
	p.mu.Unlock()
	pausepoint.Here("kill: begun, not yet dead")
	p.declareDead(reason)
	p.cancelContext()
	if !running {
		p.drop()
	} else if asleep {
		p.plain.Wake()
	}
	return true
}
