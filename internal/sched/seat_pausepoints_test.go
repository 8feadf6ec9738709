// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package sched

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/pausepoint"
)

// Processes and goroutines wait at the seats of a guest, which is replaced again and again. Whoever stands still
// wherever it is, each wait ends, once.
func TestSeatWhereAnybodyStandsStill(t *testing.T) {
	needSeats(t)
	for seed := range uint64(300) {
		synctest.Test(t, func(t *testing.T) { standStill(t, seed) })
		if t.Failed() {
			t.Fatal("seed", seed)
		}
	}
}

func standStill(t *testing.T, seed uint64) {
	defer pausepoint.Control(pausepoint.Seeded(seed, 6*tick))()
	s := New(2, turn)
	g := s.NewGuest(func() {})
	var seat atomic.Pointer[Seat]
	seat.Store(g.Seat())
	byGuest, byOthers := make(chan func(*Coro)), make(chan func(*Coro))
	var waiters, wakers sync.WaitGroup
	for i := range uint64(5) {
		waiters.Go(func() {
			r := rand.New(rand.NewPCG(seed, i))
			pick := func() *Seat { return []*Seat{seat.Load(), seat.Load().Lasting()}[r.IntN(2)] }
			wake := func(f func(*Coro)) {
				to := byGuest
				if r.IntN(4) == 0 {
					to = byOthers
				}
				go func() { to <- f }() // perhaps before the waiter sits
			}
			p := newPlain(s)
			for range 12 {
				switch {
				case i%2 == 0:
					p.Regain()
					p.ReleaseAt(pick(), r.IntN(2) == 0)
					if r.IntN(6) == 0 {
						p.Stay()
					} else {
						wake(p.WakeBy)
						p.Sleep()
					}
					if p.tok.Load() == nil && !p.task.holding {
						t.Error("woken without a token")
					}
				default:
					at := pick()
					if !at.Reserve() {
						break
					}
					if r.IntN(6) == 0 {
						at.Rise()
						break
					}
					wake(func(from *Coro) {
						if !at.Bring(from) {
							at.Woken() <- struct{}{}
						}
					})
					at.Sit()
				}
				if r.IntN(4) == 0 {
					time.Sleep(time.Duration(r.IntN(4)) * tick) //lint:sleep its own business, in virtual time
				}
			}
			p.Release()
		})
	}
	wakers.Go(func() {
		for f := range byOthers {
			f(nil)
		}
	})
	go func() {
		waiters.Wait()
		close(byGuest)
		close(byOthers)
	}()
	n := 0
	for f := range byGuest {
		f(g.Coro())
		if n++; n%9 == 0 {
			g.Close()
			g = s.NewGuest(func() {})
			seat.Store(g.Seat())
			continue
		}
		g.GiveWay()
	}
	wakers.Wait()
	g.Close()
	s.Close()
	if s.live != 0 || s.lost.Load() != 0 || s.idle.len() != 2 || s.loans.Load() != 0 {
		t.Errorf("live is %d, lost %d, idle %d, loans %d", s.live, s.lost.Load(), s.idle.len(), s.loans.Load())
	}
}
