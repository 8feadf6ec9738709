// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// inPlainProcess runs f in virtual time, so that a lost message fails the test instead of blocking it.
func inPlainProcess(t *testing.T, f func(*testing.T, *Self)) {
	synctest.Test(t, func(t *testing.T) {
		n, err := Start("near@h")
		if err != nil {
			t.Fatal(err)
		}
		returned := make(chan struct{})
		_, err = Go(n, func(p *Self) error {
			f(t, p)
			close(returned)
			return nil
		})
		select {
		case <-returned:
		case <-time.After(time.Minute):
			t.Errorf("the process blocked or crashed; spawn error: %v", err)
		}
		if err := n.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func queueDown(p *Self, ref Reference, id int) Down {
	d := Down{Monitor: ref, PID: PID{ID: uint32(id)}}
	p.mu.Lock()
	p.inform(d)
	return d
}

func receiveExactly(t *testing.T, p *Self, want Down, match ...Matcher) {
	if got, err := p.Receive(p, match...); err != nil || got != want {
		t.Errorf("received %v, error %v; want %v", got, err, want)
	}
}

func TestMailboxModel(t *testing.T) {
	inPlainProcess(t, func(t *testing.T, p *Self) {
		r := rand.New(rand.NewPCG(1, 1))
		var want []Down
		for step := 0; step < 20_000 && !t.Failed(); step++ {
			sends := []int{8, 2}[step/500%2]
			if len(want) == 0 || r.IntN(10) < sends {
				want = append(want, queueDown(p, p.node.newRef(), step))
				continue
			}
			i := r.IntN(len(want))
			if step/1000%2 == 0 { // keep a few old messages, so that gaps collect behind them
				i = min(3, len(want)-1)
			}
			d := want[i]
			want = slices.Delete(want, i, i+1)
			if step/1000%3 != 0 && r.IntN(3) > 0 { // without Receive, outer grows long
				receiveExactly(t, p, d, When(func(m Down) bool { return m.PID.ID >= d.PID.ID }))
			}
			p.Demonitor(d.Monitor)
			p.mu.Lock()
			queued := p.queueLen()
			p.mu.Unlock()
			if queued != len(want) {
				t.Errorf("step %d: %d messages are queued, want %d", step, queued, len(want))
			}
		}
		for _, d := range want {
			receiveExactly(t, p, d)
		}
	})
}

// flushSteps calls Demonitor. It counts one step if the index of b was reused, and otherwise all envelopes.
func flushSteps(p *Self, b *buffer, ref Reference) int {
	index := b.downs
	size := len(b.env) - b.pos
	p.Demonitor(ref)
	if index == nil || index != b.downs {
		return size
	}
	return 1
}

func TestMailboxGrowth(t *testing.T) {
	measure := func(n int) map[string]int {
		steps := map[string]int{}
		inPlainProcess(t, func(t *testing.T, p *Self) {
			stuck := queueDown(p, p.node.newRef(), 0)
			var downs []Down
			for i := range 3 * n {
				downs = append(downs, queueDown(p, p.node.newRef(), i+1))
			}
			for _, d := range downs[n:] {
				steps["flush"] += flushSteps(p, p.outer, d.Monitor)
			}
			for _, d := range downs[:n] {
				if b := p.inner; b != nil {
					wanted := func(e envelope) bool { return e.isDown(d.Monitor) }
					from := b.pos
					if b.skips != nil {
						known := b.skips.of(OfType[Down](), nil)
						from = max(from, known.end)
						steps["receive"] += len(known.rejected)
					}
					steps["receive"] += 1 + slices.IndexFunc(b.env[from:], wanted)
				}
				receiveExactly(t, p, d, When(func(m Down) bool { return m != stuck }))
				steps["flush after receive"] += flushSteps(p, p.inner, d.Monitor)
			}
			receiveExactly(t, p, stuck)
		})
		return steps
	}
	small := measure(500)
	for name, large := range measure(5000) {
		if large > 12*small[name] {
			t.Errorf("%s: %d steps at N, %d at 10 N", name, small[name], large)
		}
	}
}
