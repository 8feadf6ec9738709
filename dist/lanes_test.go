// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"fmt"
	"net"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
)

// gatedConn writes only while its gate is open.
type gatedConn struct {
	net.Conn
	gate chan struct{} // holds a token while it is open
}

func (c gatedConn) Write(b []byte) (int, error) {
	c.gate <- <-c.gate
	return c.Conn.Write(b)
}

// stalledLink is a link from a to b that writes nothing until arrivals is called.
type stalledLink struct {
	*link
	t    *testing.T
	a, b *fakePort
	gate chan struct{}
}

func stalled(t *testing.T, f func(l *stalledLink)) {
	synctest.Test(t, func(t *testing.T) {
		m, gate := newMemory(), make(chan struct{}, 1)
		gate <- struct{}{}
		m.dialled = func(c net.Conn) net.Conn { return gatedConn{c, gate} }
		_, _, a, b, ab, _ := connected(t, m, func(c *Config) { c.PollTime, c.TickTime = -1, time.Hour })
		synctest.Wait()
		<-gate
		l := &stalledLink{ab.(*link), t, a, b, gate}
		l.put(text(a.pid(7), b.pid(1), "first")) // the writer stands still with it
		synctest.Wait()
		f(l)
	})
}

func (l *stalledLink) put(s *transport.Signal) {
	l.t.Helper()
	if err := l.Send(s); err != nil {
		l.t.Error(err)
	}
}

// binary sends so many bytes as a goroutine that is no process.
func (l *stalledLink) binary(size int) {
	l.t.Helper()
	l.put(text(l.a.pid(outsider), l.b.pid(1), make([]byte, size)))
}

// arrivals lets the link write, and checks what comes: the sizes of binaries, "exit" or "spawn".
func (l *stalledLink) arrivals(want ...any) {
	l.t.Helper()
	l.gate <- struct{}{}
	l.b.next(l.t, "signal")
	var got []any
	for range want {
		switch s := l.b.next(l.t, "signal").signal; s.Op {
		case transport.OpExit2:
			got = append(got, "exit")
		case transport.OpSpawn:
			got = append(got, "spawn")
		default:
			got = append(got, len(s.Body.Value.([]byte)))
		}
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("%v, want %v", got, want)
	}
}

const laneBig, laneLarge = 900_000, 100_000

// A goroutine whose first message makes the link sends it before the peer has greeted, and so without a lane. What it
// sends in its lane stays behind that. Other goroutines pass.
func TestOrderWhenLanesBegin(t *testing.T) {
	stalled(t, func(l *stalledLink) {
		l.binary(laneBig)
		l.Agreed(protocol.Version)
		l.binary(laneLarge)
		l.binary(1)
		go l.binary(2)
		synctest.Wait()
		l.arrivals(2, laneBig, laneLarge, 1)
	})
}

// A message may be on its way for longer than lanes last.
func TestOrderWhenLanesEnd(t *testing.T) {
	stalled(t, func(l *stalledLink) {
		l.Agreed(protocol.Version)
		l.binary(laneBig)
		l.bulkAt.Store(0) // as the clock does
		l.binary(1)
		l.arrivals(laneBig, 1)
	})
}

// A goroutine's exit signals and spawn requests stay behind its messages.
func TestSignalsKeepToTheLaneOfTheirGoroutine(t *testing.T) {
	stalled(t, func(l *stalledLink) {
		l.Agreed(protocol.Version)
		l.binary(laneBig)
		from := l.a.pid(outsider)
		l.put(&transport.Signal{Op: transport.OpExit2, From: from, To: l.b.pid(1), Reason: banyan.ErrShutdown})
		l.put(&transport.Signal{Op: transport.OpSpawn, From: from, Ref: l.a.ref(1),
			Spawn: &transport.SpawnRequest{Module: "m", Function: "f", GroupLeader: from}})
		l.arrivals(laneBig, "exit", "spawn")
	})
}

// What a goroutine has sent before it got a lane may take long to decode. What it sends in its lane waits for that.
func TestSlowMessageBeforeLanesBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lastingGate = make(chan struct{})
		_, _, a, b, _, ba := connected(t, newMemory(), noPoll)
		ba.(transport.Friend).Agreed(protocol.Version)
		tag := a.ref(1)
		a.expect(tag, reflect.TypeFor[lasting]())
		ba.Send(&transport.Signal{Op: transport.OpSend, From: b.pid(outsider), To: a.pid(1),
			Body: transport.Body{Kind: transport.BodyReply, Tag: tag, Value: 1}})
		ba.Send(text(b.pid(outsider), a.pid(1), make([]byte, laneLarge)))
		<-time.After(time.Second)
		close(lastingGate)
		if got := fmt.Sprint((<-a.events).what, " ", (<-a.events).what); got != "complete signal" {
			t.Error("the large message has overtaken the slow one:", got)
		}
	})
}

// What goroutines have sent in their lanes may take long to decode. What comes when lanes have ended may be of any of
// them, and waits for all that; so does what comes when lanes have begun again.
func TestSlowMessagesWhenLanesEnd(t *testing.T) {
	for slow := 1; slow <= 2; slow++ {
		synctest.Test(t, func(t *testing.T) {
			lastingGate = make(chan struct{})
			_, _, a, b, _, ba := connected(t, newMemory(), noPoll)
			inLane := func(serial int) banyan.PID {
				pid := b.pid(outsider)
				pid.Serial = uint32(serial)
				return pid
			}
			var want []string
			for i := range slow {
				tag := a.ref(uint32(i))
				a.expect(tag, reflect.TypeFor[lasting]())
				ba.Send(&transport.Signal{Op: transport.OpSend, From: inLane(1 + i), To: a.pid(1),
					Body: transport.Body{Kind: transport.BodyReply, Tag: tag, Value: i}})
				want = append(want, "slow")
			}
			// A monitor never has a lane, so it does not say that lanes have ended.
			ba.Send(&transport.Signal{Op: transport.OpMonitor, From: inLane(0), To: a.pid(1), Ref: b.ref(1)})
			ba.Send(text(inLane(9), a.pid(1), "passes"))
			a.next(t, "signal")
			a.next(t, "signal")

			ba.Send(text(inLane(0), a.pid(1), 1))
			ba.Send(text(inLane(9), a.pid(1), 2))
			want = append(want, "1", "2")
			<-time.After(time.Second)
			go func() {
				for range slow {
					lastingGate <- struct{}{}
					<-time.After(time.Second)
				}
			}()
			var got []string
			for range want {
				if e := <-a.events; e.what == "complete" {
					got = append(got, "slow")
				} else {
					got = append(got, fmt.Sprint(e.signal.Body.Value))
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%v, want %v", got, want)
			}
			<-time.After(2 * time.Second)
		})
	}
}
