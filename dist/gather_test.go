// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/transport"
)

// riddle takes as long to decode as the test wants, and cannot be decoded with a negative number.
type riddle struct {
	By   int
	Word slowWord
}

type slowWord struct{ n int }

var riddleGate chan struct{}

func (w slowWord) MarshalTerm() (any, error) { return w.n, nil }
func (w *slowWord) UnmarshalTerm(t, _ any) error {
	<-riddleGate
	w.n, _ = t.(int)
	if w.n < 0 {
		return errors.New("a negative riddle")
	}
	return nil
}

func (m riddle) Cast(l *ledger, _ *banyan.Self) error {
	l.got[m.By] = append(l.got[m.By], fmt.Sprint("riddle ", m.Word.n))
	return nil
}

// oneRead gives a reader all that was sent as if one read had brought it.
type oneRead struct {
	*reader
	sender *link
	server banyan.PID
	got    *ledger
}

func (o *oneRead) send(t *testing.T, from uint32, op transport.Op, message any) {
	t.Helper()
	s := transport.Signal{Op: op, To: o.server}
	if op == transport.OpDown {
		s.Name, s.Ref = "watched", banyan.Reference{Node: "y@h", Creation: 1, Len: 3}
	} else {
		s.From = banyan.PID{Node: "x@h", ID: from, Creation: 5}
		s.Body = transport.Body{Kind: transport.BodyCast, Value: message}
	}
	if err := o.sender.Send(&s); err != nil {
		t.Fatal(err)
	}
}

func gathering(t *testing.T, f func(o *oneRead)) {
	banyan.RegisterCast[stroke]("alike_stroke")
	banyan.RegisterCast[riddle]("alike_riddle")
	synctest.Test(t, func(t *testing.T) {
		riddleGate = make(chan struct{})
		m := newMemory()
		tr := New(Config{Cookie: "cookiecookiecookiecookie", Network: m, Names: m, PollTime: -1})
		y, err := banyan.Start("y@h", banyan.WithLogger(slog.New(slog.DiscardHandler)), banyan.WithTransport(tr))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = y.Stop(context.Background()) }()
		got := &ledger{got: map[int][]string{}}
		server, err := banyan.SpawnState(y, got)
		if err != nil {
			t.Fatal(err)
		}
		port := tr.port
		l := tr.newLink(holdConn{}, peerOf(rawSide("x@h", "")))
		port.Up(l)
		defer port.Down(l, banyan.ErrNoConnection)
		x := New(Config{})
		x.cfg, x.name, x.port = x.cfg.withDefaults(), "x@h", newFakePort("x@h")
		o := &oneRead{newReader(l), x.newLink(holdConn{}, peerOf(rawSide("y@h", ""))), server.PID(), got}
		o.turns = port.(transport.Turner).NewTurns(func() {})
		defer func() { o.turns.Close() }()
		f(o)
	})
}

func stroked(n int) any { return etf.Tuple{etf.Atom("alike_stroke"), 1, n} }

// What came before a message that takes long does not wait for it: not if that is the last one of a read, and not if
// so many take long that the reader itself waits.
func TestGatheredMessagesWaitForNoSlowOne(t *testing.T) {
	for _, slow := range []int{0, maxSlow} {
		gathering(t, func(o *oneRead) {
			for i := range slow {
				o.behind = append(o.behind, &slowMessage{from: banyan.PID{Node: "x@h", ID: uint32(100 + i)}, state: leftBehind})
			}
			o.send(t, 7, transport.OpSend, stroked(1))
			o.send(t, 8, transport.OpSend, etf.Tuple{etf.Atom("alike_riddle"), 2, 5})
			done := make(chan error)
			go func() {
				_, err := o.frames(o.sender.q.small)
				done <- err
			}()
			synctest.Wait()
			if !slices.Equal(o.got.got[1], []string{"stroke 1"}) {
				t.Errorf("with %d slow ones: %v", slow, o.got.got)
			}
			close(riddleGate)
			if err := <-done; err != nil {
				t.Error(err)
			}
			o.turns.Run()
			synctest.Wait()
			if !slices.Equal(o.got.got[2], []string{"riddle 5"}) {
				t.Errorf("with %d slow ones: %v", slow, o.got.got)
			}
		})
	}
}

// A signal of an unknown sender goes behind a slow message, and somebody else delivers it then: what came before has to
// be in its mailbox.
func TestGatheredMessagesAreNotOvertaken(t *testing.T) {
	gathering(t, func(o *oneRead) {
		m := &slowMessage{from: banyan.PID{Node: "x@h", ID: 100}, state: leftBehind}
		o.behind = append(o.behind, m)
		o.send(t, 7, transport.OpSend, stroked(1))
		o.send(t, 0, transport.OpDown, nil)
		if _, err := o.frames(o.sender.q.small); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if len(m.queue) != 1 || !slices.Equal(o.got.got[1], []string{"stroke 1"}) {
			t.Errorf("%d wait, %v", len(m.queue), o.got.got)
		}
	})
}

// Casts that begin alike, of which some take long and cannot be decoded then: the others come, in order.
func TestSlowMessagesThatBeginAlike(t *testing.T) {
	banyan.RegisterCast[riddle]("alike_riddle")
	x, y := ledgerNodes(t)
	riddleGate = make(chan struct{})
	server, err := banyan.SpawnState(y, &ledger{got: map[int][]string{}})
	if err != nil {
		t.Fatal(err)
	}
	ctx := x.Context(context.Background())
	to, err := banyan.RefOf[*ledger](x, server.PID())
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	words := []int{1, 2, 3, -4, -5, 6, 7, -8, 9}
	writer, err := banyan.SpawnState(x, &scribe{run: func(self *banyan.Self) {
		for _, n := range words {
			if err := banyan.Cast(self, to, riddle{3, slowWord{n}}); err != nil {
				t.Error(err)
			}
			if n > 0 {
				want = append(want, fmt.Sprint("riddle ", n))
			}
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := banyan.Call(ctx, writer, scribble{}); err != nil {
		t.Fatal(err)
	}
	var got []string
	for range 3 {
		riddleGate <- struct{}{}
	}
	time.AfterFunc(2*slowAfter, func() { close(riddleGate) })
	for err == nil && len(got) < len(want) {
		got, err = banyan.Call(ctx, to, sheet{3})
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, want %v: %v", got, want, err)
	}
}

// A cast that begins alike, takes long and cannot be decoded is read once more, header and all. The goroutine that
// reads on meanwhile understands the headers that come to it all the same.
func TestSlowMessageIsReadAgainBesideItsSuccessor(t *testing.T) {
	banyan.RegisterCast[riddle]("alike_riddle")
	synctest.Test(t, func(t *testing.T) {
		x, y := ledgerNodes(t)
		riddleGate = make(chan struct{})
		got := &ledger{got: map[int][]string{}}
		server, err := banyan.SpawnState(y, got)
		if err != nil {
			t.Fatal(err)
		}
		to, err := banyan.RefOf[*ledger](x, server.PID())
		if err != nil {
			t.Fatal(err)
		}
		ctx := x.Context(context.Background())
		cast := func(n int) {
			if err := banyan.Cast(ctx, to, riddle{3, slowWord{n}}); err != nil {
				t.Error(err)
			}
		}
		for range 3 {
			cast(1)
			riddleGate <- struct{}{}
		}
		cast(-1)
		<-time.After(2 * slowAfter)
		if _, err := banyan.Go(x, func(self *banyan.Self) error { // of another sender, and with a shorter header
			return banyan.Send(self, server.PID(), 1)
		}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		close(riddleGate)
		synctest.Wait()
		cast(2)
		synctest.Wait()
		if want := []string{"riddle 1", "riddle 1", "riddle 1", "riddle 2"}; !slices.Equal(got.got[3], want) {
			t.Errorf("%v, want %v; links to %v", got.got[3], want, y.Nodes())
		}
	})
}
