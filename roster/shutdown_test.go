// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// stops are the ways to stop a roster without a drain.
var stops = map[string]func(m *member) error{
	"supervisor": func(m *member) error { return supervisor.Stop(m.ctx, m.top, nil) },
	"node":       func(m *member) error { return m.node.Stop(context.Background()) },
}

func (w *world) stop(name string, how func(*member) error) {
	w.check(how(w.nodes[name]))
	w.kill(name)
}

// queue gives each key a backlog of one second.
func (l *ledger) queue(node string, keys []string) {
	for _, key := range keys {
		for range 20 {
			l.cast(l.on(node), key, entry{Sender: "backlog", For: 50 * time.Millisecond})
		}
	}
	pass(l.latency)
}

// expectNoSuccessor checks that no process runs, and that at least count have been told that none follows them.
func (l *ledger) expectNoSuccessor(count int) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, parts := range l.parts {
		if parts != 0 {
			l.t.Errorf("%s has not run Terminate", key)
		}
	}
	for _, reason := range l.reasons {
		if reason == banyan.ErrShutdown {
			count--
		}
	}
	if count > 0 {
		l.t.Errorf("the reasons of Terminate are %v", l.reasons)
	}
}

func TestStopMovesCastsAndState(t *testing.T) {
	for name, how := range stops {
		t.Run(name+"/casts", func(t *testing.T) {
			withLedger(t, 1, 40*time.Millisecond, func(l *ledger) {
				keys := l.open(10, three[:2]...)
				stop := l.traffic("b@sim", keys, 1)
				l.queue("b@sim", keys)
				l.stop("a@sim", how)
				stop()
				l.expectReasons(roster.ErrMoved)
			})
		})
		t.Run(name+"/state", func(t *testing.T) {
			simulate(t, 1, nil, func(w *world) {
				rooms := roster.OnDemand("rooms", newRoom, time.Hour)
				w.run("a@sim", rooms.Spec())
				w.run("b@sim", rooms.Spec())
				before := map[string]int64{}
				for i := range 10 {
					key := fmt.Sprint("k", i)
					before[key] = ask(w, "b@sim", rooms.Of(key), look{}).Secret
				}
				w.stop("a@sim", how)
				for key, secret := range before {
					if r := ask(w, "b@sim", rooms.Of(key), look{}); r.Secret != secret {
						t.Errorf("%s has lost its state", key)
					}
				}
			})
		})
	}
}

// Two of three nodes restart their rosters at about the same time, again and again, while the third sends.
func TestOverlappingRestartsLoseNoMessage(t *testing.T) {
	for seed, latency := range []time.Duration{2 * time.Millisecond, 40 * time.Millisecond, 200 * time.Millisecond} {
		t.Run(fmt.Sprint(latency), func(t *testing.T) {
			withLedger(t, uint64(seed), latency, func(l *ledger) {
				stop := l.traffic("c@sim", l.open(10, three...), uint64(seed))
				for _, step := range []int{0, 2, 3, 5} {
					var restarts sync.WaitGroup
					for i, name := range three[:2] {
						restarts.Go(func() {
							pass(time.Duration(i*step) * latency)
							m := l.nodes[name]
							err := supervisor.TerminateChild(m.ctx, m.top, "accounts")
							if err == nil {
								_, err = supervisor.RestartChild(m.ctx, m.top, "accounts")
							}
							if err != nil {
								t.Error(err)
							}
						})
					}
					restarts.Wait()
					pass(time.Duration(2*step) * latency)
				}
				stop()
				l.expectReasons(roster.ErrMoved)
			})
		})
	}
}

func TestLastNodeHandlesItsBacklog(t *testing.T) {
	for name, how := range stops {
		for _, drains := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/drains=", drains), func(t *testing.T) {
				withLedger(t, 1, 0, func(l *ledger) {
					keys := l.open(5, "a@sim")
					if drains {
						l.check(l.nodes["a@sim"].members.Drain(l.on("a@sim")))
					}
					l.queue("a@sim", keys)
					l.stop("a@sim", how)
					l.expectNoSuccessor(len(keys))
				})
			})
		}
	}
}

// The second node stops at each step of the handover from the first.
func TestNodesThatStopTogetherStrandNoCast(t *testing.T) {
	const latency = 40 * time.Millisecond
	for lag := time.Duration(0); lag <= 8*latency; lag += latency {
		t.Run(fmt.Sprint(lag), func(t *testing.T) {
			withLedger(t, 1, latency, func(l *ledger) {
				keys := l.open(6, three[:2]...)
				l.queue("b@sim", keys)
				var stopping sync.WaitGroup
				for i, name := range three[:2] {
					stopping.Go(func() {
						pass(time.Duration(i) * lag)
						m := l.nodes[name]
						if err := supervisor.Stop(m.ctx, m.top, nil, banyan.Timeout(4*time.Second)); err != nil {
							t.Error(err)
						}
					})
				}
				stopping.Wait()
				clear(l.nodes)
				l.expectNoSuccessor(len(keys))
			})
		})
	}
}

func TestStopDoesNotWaitForASuccessorThatHangs(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		keys := l.open(6, three[:2]...)
		l.queue("a@sim", keys)
		agent, _ := l.nodes["b@sim"].node.Whereis("banyan_roster_accounts")
		l.check(banyan.Suspend(l.on("b@sim"), agent))
		l.stop("a@sim", stops["supervisor"])
		l.check(banyan.Resume(l.on("b@sim"), agent))
	})
}

func TestStopOfANodeThatIsCutOffHandlesItsBacklog(t *testing.T) {
	withLedger(t, 1, 2*time.Millisecond, func(l *ledger) {
		keys := l.open(6, three[:2]...)
		l.queue("a@sim", keys)
		l.sim.Isolate("b@sim")
		l.stop("a@sim", stops["supervisor"])
	})
}

// A reply that never comes must not use up the time of Node.Stop, which would then kill the process.
func TestNodeStopRunsTerminateDespiteALongPoll(t *testing.T) {
	withLedger(t, 1, 0, func(l *ledger) {
		l.open(1, "a@sim")
		ctx := l.on("a@sim")
		var poll sync.WaitGroup
		poll.Go(func() {
			if _, err := banyan.Call(ctx, l.accounts.Of("k0"), longPoll{}, banyan.Timeout(time.Minute)); err == nil {
				t.Error("the poll was answered")
			}
		})
		pass(time.Second)
		l.queue("a@sim", []string{"k0"})
		l.stop("a@sim", stops["node"])
		poll.Wait()
		l.expectNoSuccessor(1)
	})
}

// callSibling reports the error of a call to another key, after some time.
type callSibling struct{ Key string }

func (m callSibling) Cast(p *worker, self *banyan.Self) error {
	pass(time.Second)
	_, err := banyan.Call(self, p.w.jobs.Of(m.Key), describe{})
	if err == nil || !strings.Contains(err.Error(), "has stopped on this node") {
		p.w.t.Errorf("the call has returned %v", err)
	}
	return nil
}

func TestLastNodeRefusesCallsToStoppedKeys(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(2)
		a := w.nodes["a@sim"]
		w.check(banyan.Cast(a.ctx, w.jobs.Of("k0"), callSibling{"k1"}))
		w.check(supervisor.Stop(a.ctx, a.top, nil))
		w.placement(0)
	})
}
