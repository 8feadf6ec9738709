// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/control"
	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/dist/internal/handshake"
	"github.com/banyan-go/banyan/dist/internal/socket"
	"github.com/banyan-go/banyan/internal/doze"
)

// link is one connection after its handshake; it implements transport.Peer. Three goroutines work on it: the writer, the
// reader, which also reports the end, and the clock. They end when the link has failed.
type link struct {
	t        *Transport
	conn     net.Conn
	peer     banyan.Atom
	creation uint32
	flags    handshake.Flags
	plain    bool // no atom cache was agreed: terms stand alone
	forms    control.Forms
	simple   bool        // the peer lacks some of what all Erlang nodes have, see withoutFlags
	via      banyan.Atom // the node that it goes through; empty: none

	dead atomic.Bool   // set once, by fail
	end  chan struct{} // closed by fail
	gone chan struct{} // closed when the runtime has been told of the end

	halfClosed atomic.Bool // set by shutdown, which keeps writing for good

	wake   chan struct{}  // one token, for a writer that sleeps
	direct *socket.Direct // nil: only the writer writes
	spare  []byte         // for direct; owned by who has writing

	lastRead, lastWrite atomic.Int64 // nanoseconds since began; written by reader and writer. See silence.go
	atWork              atomic.Int64 // when somebody last found the reader at work
	bytesIn, bytesOut   atomic.Uint64
	born                time.Time
	doze                *doze.Clock    // the transport's
	began               time.Time      // born, by doze
	others              sync.WaitGroup // writer and clock
	tickSeen            atomic.Bool    // the reader saw a tick, the clock has not answered it
	dataSeen            atomic.Bool    // the reader saw more, and the clock has not answered it
	clockWake           chan struct{}

	friend        atomic.Bool   // the peer is one of us, and understands our words; see Agreed
	keepsTypes    atomic.Bool   // see protocol.KeepsTypes; set before friend
	beaterAnswers atomic.Bool   // the beater runs often enough to answer dataSeen, so the clock is not woken for it
	beatAt        int64         // the beater's: when it last sent a tick, as lastWrite
	announced     time.Duration // the beater's: how often we have promised it to show life
	promised      atomic.Int64  // how often it has; written by the reader
	bulkAt        atomic.Int64  // when a goroutine that is no process last sent something large, on the link's clock; 0: long ago
	doubtAt       int64         // the beater's: when the peer may be called anew again, if nothing comes

	filled atomic.Bool // q.mayRefuse was true, and no sender has found it false since; written under mu

	mu      sync.Mutex
	q       queue         // guarded by mu
	asleep  bool          // guarded by mu; the writer waits for wake
	wroteAt int64         // guarded by mu; when the last write began, as lastWrite
	alone   bool          // guarded by mu; a sender wrote last, and no message has come on its heels
	crowded int           // guarded by mu; how often the writer is to write though the link lies idle
	writing bool          // guarded by mu; somebody is in a write, or nobody may be yet: the handshake's last word is not out
	reason  error         // guarded by mu; why the link failed
	endedAt int64         // guarded by mu; when, as lastWrite
	drained chan struct{} // guarded by mu; closed when nothing is left to write. nil: nobody waits for that
}

// newLink makes a link that does nothing until run.
func (t *Transport) newLink(conn net.Conn, p handshake.Peer) *link {
	l := &link{t: t, conn: conn, peer: nameOf(p), creation: p.Creation, flags: p.Flags, born: time.Now(),
		via: viaOf(conn), plain: !p.Flags.Has(handshake.DistHdrAtomCache), simple: !p.Flags.Has(ofErlang),
		forms: control.Forms{Sender: p.Flags.Has(handshake.SendSender), Payload: p.Flags.Has(handshake.ExitPayload)},
		end:   make(chan struct{}), gone: make(chan struct{}), wake: make(chan struct{}, 1), clockWake: make(chan struct{}, 1), writing: true}
	l.doze, l.began = t.doze, t.doze.Now()
	l.lastRead.Store(waitsForMore)
	l.direct = socket.NewDirect(conn)
	l.q.limit, l.q.spares = t.cfg.LinkBuffer, &t.spares
	if !l.plain {
		l.q.cache = frame.NewOutCache()
		l.q.cut = p.Flags.Has(handshake.Fragments)
	}
	return l
}

// run starts the link's goroutines. The reader ends last and reports.
func (l *link) run() {
	l.others.Go(l.write)
	l.others.Go(l.clock)
	rd := newReader(l)
	rd.src = l.source(rd.near)
	go l.read(rd)
}

// read is a reader's goroutine. Of those that a link has had, the last one ends the link.
func (l *link) read(rd *reader) {
	if err := rd.loop(); err != errRelieved {
		l.finish(rd, err)
	}
}

// finish ends the link whose last reader was rd, and reports that.
func (l *link) finish(rd *reader, err error) {
	if l.halfClosed.Load() { // the peer has done as it was to
		err = errStopped
	}
	l.fail(err)
	l.others.Wait()
	for _, m := range rd.behind { // what has come before the end is delivered
		<-m.over
	}
	l.mu.Lock()
	reason := l.reason
	l.mu.Unlock()
	l.report(reason)
	l.t.down(l, downReason(reason))
}

// report logs an end that somebody should look at.
func (l *link) report(reason error) {
	log := l.t.port.Logger()
	var wanted *asked
	switch {
	case errors.As(reason, &wanted), errors.Is(reason, errStopped), errors.Is(reason, errClosed), errors.Is(reason, errReplaced):
		log.Debug("link ended", "peer", string(l.peer), "reason", reason)
	default:
		log.Warn("link lost", "peer", string(l.peer), "reason", reason)
	}
}

// downReason makes sure that errors.Is finds ErrNoConnection.
func downReason(err error) error {
	if errors.Is(err, banyan.ErrNoConnection) {
		return err
	}
	return &lost{err}
}

// lost is ErrNoConnection with its cause.
type lost struct{ cause error }

func (e *lost) Error() string   { return "no connection: " + e.cause.Error() }
func (e *lost) Unwrap() []error { return []error{banyan.ErrNoConnection, e.cause} }

// Node is the peer's name.
func (l *link) Node() banyan.Atom { return l.peer }

// Creation is the peer's incarnation.
func (l *link) Creation() uint32 { return l.creation }

// Hidden reports whether one of the two is a hidden node.
func (l *link) Hidden() bool { return !l.flags.Has(handshake.Published) }

// Disconnect ends the link.
func (l *link) Disconnect(reason error) {
	if reason == nil {
		reason = errDisconnected
	}
	l.fail(&asked{reason})
}

// asked marks the end of a link that somebody here wanted.
type asked struct{ why error }

func (e *asked) Error() string { return e.why.Error() }
func (e *asked) Unwrap() error { return e.why }

// alive reports whether the link has not failed.
func (l *link) alive() bool { return !l.dead.Load() }

// lastWords is how long what was read is delivered after the end of a link, at most. The peer may want a new one
// meanwhile.
const lastWords = time.Second

// drops reports whether what was read and not delivered is dropped. It is if this node has ended the link. If
// the peer or the network has, the peer had sent that before; then it is delivered, for a while from since on,
// or from the end of the link if that was later.
func (l *link) drops(since int64) bool {
	if l.alive() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var wanted *asked
	if errors.As(l.reason, &wanted) || errors.Is(l.reason, errStopped) || errors.Is(l.reason, errStuck) {
		return true
	}
	return time.Duration(l.now()-max(since, l.endedAt)) > lastWords
}

// fail ends the link; the first reason counts. It may be called from anywhere and does not wait.
func (l *link) fail(reason error) {
	l.mu.Lock()
	if l.reason != nil {
		l.mu.Unlock()
		return
	}
	l.reason, l.endedAt = reason, l.now()
	l.dead.Store(true)
	waiters := l.q.drop()
	drained := l.drained
	l.drained = nil
	l.mu.Unlock()
	close(l.end)
	l.conn.Close()
	if drained != nil {
		close(drained)
	}
	for _, wake := range waiters {
		wake()
	}
}

// drainTime is how long Close waits for a peer to read what was sent.
const drainTime = 500 * time.Millisecond

// drain waits until all is written, or ctx ends.
func (l *link) drain(ctx context.Context) {
	l.mu.Lock()
	if l.reason != nil || (l.q.empty() && !l.writing) {
		l.mu.Unlock()
		return
	}
	c := l.whenDrained()
	l.mu.Unlock()
	select {
	case <-c:
	case <-ctx.Done():
	}
}

// whenDrained gives what is closed when a link that is busy now has written all, or has failed. Call with mu held.
func (l *link) whenDrained() <-chan struct{} {
	if l.drained == nil {
		l.drained = make(chan struct{})
	}
	return l.drained
}

// now is the time for lastRead and lastWrite.
func (l *link) now() int64 { return int64(l.doze.Since(l.began)) }
