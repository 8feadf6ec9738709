// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"reflect"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
)

// lasting takes as long to decode as the test wants.
type lasting struct{ n any }

var lastingGate chan struct{}

func (l *lasting) UnmarshalTerm(t, _ any) error {
	<-lastingGate
	l.n = t
	return nil
}

// What takes long to decode holds up nobody but its sender, whose messages keep their order; and the end of the
// link is told behind them all.
func TestSlowMessagesHoldUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lastingGate = make(chan struct{})
		_, _, a, b, ab, ba := connected(t, newMemory(), noPoll)
		slow := func(from uint32, n int) {
			tag := a.ref(from*100 + uint32(n))
			a.expect(tag, reflect.TypeFor[lasting]())
			ba.Send(&transport.Signal{Op: transport.OpSend, From: b.pid(from), To: a.pid(1),
				Body: transport.Body{Kind: transport.BodyReply, Tag: tag, Value: n}})
		}
		say := func(from uint32, v any) { ba.Send(text(b.pid(from), a.pid(1), v)) }
		hear := func(want any) {
			t.Helper()
			if got := a.next(t, "signal").signal.Body.Value; !etf.Equal(got, want) {
				t.Errorf("%v, want %v", got, want)
			}
		}
		finish := func(want int) {
			t.Helper()
			lastingGate <- struct{}{}
			if e := a.next(t, "complete"); e.value.(*lasting).n != want {
				t.Errorf("%+v, want %d", e.value, want)
			}
		}
		slow(7, 1)
		say(7, 2) // behind it
		say(8, 3)
		hear(3)
		slow(8, 4) // another one, beside it
		say(8, 5)
		slow(7, 6)
		say(7, 7)
		say(9, make([]byte, 3<<20))
		hear(make([]byte, 3<<20))
		a.quiet(t)
		finish(1) // whoever waits longest gets the token first
		hear(2)
		finish(4)
		hear(5)
		finish(6)
		hear(7)
		synctest.Wait() // or 8 may queue behind 7, and Disconnect drops what is queued
		slow(7, 8)
		say(7, 9)
		say(9, 10)
		hear(10)
		ab.Disconnect(nil)
		b.next(t, "down")
		a.quiet(t)
		close(lastingGate)
		if e := a.next(t, "complete"); e.value.(*lasting).n != 8 {
			t.Errorf("%+v", e.value)
		}
		a.next(t, "down")
	})
}

// A peer that sends, and then goes, has sent: what waits behind a message that takes long is delivered before
// the end is told.
func TestSlowMessagesOfAPeerThatHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lastingGate = make(chan struct{})
		_, _, a, b, _, ba := connected(t, newMemory(), noPoll)
		tag := a.ref(1)
		a.expect(tag, reflect.TypeFor[lasting]())
		ba.Send(&transport.Signal{Op: transport.OpSend, From: b.pid(7), To: a.pid(1), Body: transport.Body{Kind: transport.BodyReply, Tag: tag, Value: 1}})
		for i := range 3 {
			ba.Send(text(b.pid(7), a.pid(1), i)) // behind it
		}
		ba.Send(text(b.pid(8), a.pid(1), "all has come"))
		a.next(t, "signal")
		ba.Disconnect(nil)
		synctest.Wait()
		a.quiet(t)
		close(lastingGate)
		a.next(t, "complete")
		for i := range 3 {
			if got := a.next(t, "signal").signal.Body.Value; got != i {
				t.Errorf("%v, want %d", got, i)
			}
		}
		a.next(t, "down")
	})
}

// But a new link does not wait for long until all of the old one is decoded.
func TestSlowMessagesEndSoonAfterTheirLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lastingGate = make(chan struct{})
		_, _, a, b, _, ba := connected(t, newMemory(), noPoll)
		for i := range 10 {
			tag := a.ref(uint32(i))
			a.expect(tag, reflect.TypeFor[lasting]())
			ba.Send(&transport.Signal{Op: transport.OpSend, From: b.pid(7), To: a.pid(1), Body: transport.Body{Kind: transport.BodyReply, Tag: tag, Value: i}})
		}
		ba.Send(text(b.pid(8), a.pid(1), "all has come"))
		a.next(t, "signal")
		ba.Disconnect(nil)
		var pacer sync.WaitGroup
		defer pacer.Wait()
		pacer.Go(func() {
			for range 10 {
				time.Sleep(lastWords * 2 / 5) //lint:sleep each takes that long, in virtual time
				select {
				case lastingGate <- struct{}{}:
				default: // dropped
				}
			}
		})
		done := 0
		for e := <-a.events; e.what != "down"; e = <-a.events {
			done++
		}
		if done != 4 { // the one that was being decoded, and those that began within the time
			t.Errorf("%d were delivered", done)
		}
	})
}

// Goroutines that are no processes have an order of their own each: one that has sent something large does not hold
// up the others, and is not overtaken by itself.
func TestLanesOfGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		_, _, a, b, ab, ba := connected(t, m, noPoll)
		ab.(transport.Friend).Agreed(protocol.Version)
		ba.(transport.Friend).Agreed(protocol.Version)
		to := b.pid(1)
		send := func(v any) {
			for {
				err := ab.Send(text(a.pid(outsider), to, v))
				if err == nil {
					return
				}
				wait(t, ab, err)
			}
		}
		big := make([]byte, 2<<20)
		hold := make(chan bool)
		done := make(chan bool)
		go func() { // the reader of b is slow: the large message is on its way for long
			<-hold
			send([]byte("passes"))
			done <- true
		}()
		send(big)
		send([]byte("behind"))
		hold <- true
		<-done
		var got []string
		for range 3 {
			switch v := b.next(t, "signal").signal.Body.Value.(type) {
			case []byte:
				if len(v) == len(big) {
					got = append(got, "big")
				} else {
					got = append(got, string(v))
				}
			}
		}
		if i, j := index(got, "big"), index(got, "behind"); i < 0 || i > j {
			t.Errorf("%q", got)
		}
	})
}

func index(list []string, s string) int {
	for i, v := range list {
		if v == s {
			return i
		}
	}
	return -1
}

// quitting ends the goroutine that decodes it, when the test wants.
type quitting struct{}

func (*quitting) UnmarshalTerm(_, _ any) error {
	<-lastingGate
	runtime.Goexit()
	return nil
}

// An UnmarshalTerm that calls runtime.Goexit costs its message: what is behind it comes, and the link's end is told.
func TestDecodingEndsItsGoroutine(t *testing.T) {
	for _, after := range []time.Duration{0, 2 * slowAfter} {
		synctest.Test(t, func(t *testing.T) {
			lastingGate = make(chan struct{})
			_, _, a, b, _, ba := connected(t, newMemory(), noPoll)
			for i := range 3 {
				tag := a.ref(uint32(i))
				a.expect(tag, reflect.TypeFor[quitting]())
				ba.Send(&transport.Signal{Op: transport.OpSend, From: b.pid(7), To: a.pid(1),
					Body: transport.Body{Kind: transport.BodyReply, Tag: tag, Value: i}})
				ba.Send(text(b.pid(7), a.pid(1), i))
			}
			<-time.After(after)
			close(lastingGate)
			for i := range 3 {
				if got := a.next(t, "signal").signal.Body.Value; got != i {
					t.Errorf("%v, want %d", got, i)
				}
			}
			ba.Disconnect(nil)
			a.next(t, "down")
		})
	}
}

// Where something else ends the reader's goroutine, a log handler perhaps, the link ends and that is told.
func TestDeliveringEndsItsGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, a := newMemory(), newFakePort("a@h")
		a.deliver = func(transport.Peer, *transport.Signal) { runtime.Goexit() }
		beginOn(t, m, a, noPoll)
		tb, b := begin(t, m, "b@h", noPoll)
		ba, err := tb.Peer(t.Context(), "a@h")
		if err != nil {
			t.Fatal(err)
		}
		a.next(t, "up")
		ba.Send(text(b.pid(7), a.pid(1), 1))
		a.next(t, "down")
	})
}
