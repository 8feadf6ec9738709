// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
)

func TestHeartbeatsAreAligned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ta, _, a, b, ab, ba := connected(t, newMemory(), noPoll)
		ab.(transport.Friend).Agreed(protocol.Version)
		ba.(transport.Friend).Agreed(protocol.Version)
		pass(align.Heartbeat / 3)
		if err := ta.Beat(align.Heartbeat); err != nil {
			t.Fatal(err)
		}
		sentDuring := func(f func()) uint64 {
			before := ta.Stats().BytesOut
			f()
			synctest.Wait()
			return ta.Stats().BytesOut - before
		}
		say := func() {
			ab.Send(text(a.pid(1), b.pid(1), 1))
			b.next(t, "signal")
		}
		say()
		pass(align.Heartbeat / 10)
		message := sentDuring(say)
		pass(time.Second)
		<-align.After(align.Heartbeat)
		for range 20 {
			early := sentDuring(func() { pass(align.Heartbeat / 10) })
			late := sentDuring(func() { <-align.After(align.Heartbeat) })
			if early != tickSize || late != 0 {
				t.Fatalf("%d bytes were sent at the aligned time and %d later, want one tick at that time", early, late)
			}
		}
		all := sentDuring(func() {
			for range 20 { // as a lease is renewed
				say()
				<-align.After(align.Heartbeat)
			}
		})
		if all != 20*message {
			t.Errorf("20 aligned messages of %d bytes took %d: they must replace the ticks", message, all)
		}
	})
}

// A peer with a short tick time expects answers, even if this node has many connections and rare heartbeats.
func TestBeaterAnswersMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ta, tb, a, b, ab, ba := connected(t, newMemory(), noPoll)
		ab.(transport.Friend).Agreed(protocol.Version)
		ba.(transport.Friend).Agreed(protocol.Version)
		tb.stats.links.Add(50)
		if err := tb.Beat(align.Heartbeat); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		answers := tb.Stats().BytesOut
		for range 100 {
			ab.Send(text(a.pid(1), b.pid(1), 1))
			b.next(t, "signal")
			pass(100 * time.Millisecond)
		}
		if ticks := (tb.Stats().BytesOut - answers) / tickSize; ticks < 20 {
			t.Errorf("10 s of messages were answered by %d ticks; the promised interval is %v", ticks, ta.Links()[0].Beat)
		}
	})
}

func TestAnswersAreNotAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ta, tb, _, _, ab, ba := connected(t, newMemory(), noPoll)
		ab.(transport.Friend).Agreed(protocol.Version)
		ba.(transport.Friend).Agreed(protocol.Version)
		for _, tr := range []*Transport{ta, tb} {
			tr.stats.links.Add(18)
			if err := tr.Beat(align.Heartbeat); err != nil {
				t.Fatal(err)
			}
		}
		pass(10 * time.Second)
		before := ta.Stats().BytesOut
		pass(100 * ta.beating())
		if ticks := (ta.Stats().BytesOut - before) / tickSize; ticks > 101 {
			t.Errorf("%d ticks were sent in 100 intervals", ticks)
		}
	})
}
