// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// flood casts to one key faster than a worker handles it, until stop is called.
func (m *mill) flood(node, key string) (stop func()) {
	ctx, to := outside(m.sim.Node(node)), m.router(node).Key(key)
	done := make(chan struct{})
	var sender sync.WaitGroup
	sender.Go(func() {
		for seq := 0; ; seq++ {
			id := parcelID{node + "/" + key, seq}
			m.accept(id, banyan.Cast(ctx, to, grind{id, 50 * time.Millisecond, true}))
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	return func() {
		close(done)
		sender.Wait()
	}
}

func TestKeysKeepTheirOrderWhenWorkersAreFull(t *testing.T) {
	runMill(t, 1, 50*time.Millisecond, 6, four[:3], func(m *mill) {
		var refused atomic.Bool
		m.mayRefuse = func(err error) bool {
			refused.Store(true)
			return errors.Is(err, banyan.ErrMailboxFull)
		}
		var stops []func()
		for key := range 4 {
			stops = append(stops, m.flood("c@sim", fmt.Sprint(key)))
		}
		sleep(2 * time.Second)
		m.drain("a@sim")
		m.drain("b@sim")
		sleep(time.Second)
		for _, stop := range stops {
			stop()
		}
		sleep(time.Minute)
		m.expectEachOnce()
		m.expectWorkers("c:6")
		if !refused.Load() {
			m.t.Error("no cast was refused")
		}
	}, banyan.WithMailbox(banyan.Limits{Messages: 30}))
}

// The nodes stop their workers at different times. A key must not turn to one that still runs.
func TestKeysKeepTheirOrderWhenThePoolStops(t *testing.T) {
	for key := range 4 {
		runMill(t, 1, 200*time.Millisecond, 3, four[:3], func(m *mill) {
			m.mayRefuse = func(err error) bool { return errors.Is(err, banyan.ErrNotDelivered) }
			stop := m.flood("a@sim", fmt.Sprint(key))
			sleep(time.Second)
			m.unsupervise("a@sim")
			stop()
			m.expectEachOnce()
			if n := m.countExits(route.ErrRemoved); n != 3 {
				m.t.Errorf("%d workers have exited with ErrRemoved, want 3", n)
			}
		})
	}
}

// The coordinator names an heir that is stopping too. Neither may wait for the other.
func TestAllSupervisorsLeaveAtOnce(t *testing.T) {
	runMill(t, 1, 50*time.Millisecond, 6, four[:3], func(m *mill) {
		m.supervise("b@sim")
		m.supervise("c@sim")
		sleep(3 * time.Second)
		m.burst("c@sim", "backlog", 8, 10, 100*time.Millisecond)
		for _, name := range four[:3] {
			m.sim.Node(name).SetDraining(true)
		}
		sleep(5 * time.Second)
		var stops sync.WaitGroup
		for name, top := range m.tops {
			stops.Go(func() {
				node := m.sim.Node(name)
				if err := supervisor.Stop(banyan.Within(outside(node), time.Minute), top, nil); err != nil {
					m.t.Errorf("stop the supervisor on %s: %v", name, err)
				}
				if err := node.Stop(context.Background()); err != nil {
					m.t.Errorf("stop %s: %v", name, err)
				}
			})
		}
		stops.Wait()
		m.expectEachOnce()
		m.expectWorkers("")
	})
}
