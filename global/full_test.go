// SPDX-License-Identifier: Apache-2.0

package global_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/global"
)

// newSmallSim is a cluster whose name servers have room for few messages.
func newSmallSim(t *testing.T, names ...string) *sim {
	t.Helper()
	c := banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.TickTime(8*time.Second), banyantest.DistConfig(func(d *dist.Config) { d.Visible = true }))
	s := &sim{c, t, names, map[string]context.Context{}, global.Config{}}
	for _, name := range names {
		started := make(chan error, 1)
		if _, err := banyan.Go(s.Node(name), func(self *banyan.Self) error {
			_, err := global.Config{}.Launch(self, banyan.Mailbox(banyan.Limits{Messages: 32}))
			started <- err
			<-self.Context().Done()
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := <-started; err != nil {
			t.Fatal(err)
		}
		s.ctx[name] = s.Node(name).Context(t.Context())
	}
	return s
}

// full has a node's name server stand still, with no room for more, for some time.
func (s *sim) full(node string, d time.Duration) {
	s.t.Helper()
	server, _ := s.Node(node).Whereis("global_name_server")
	if err := banyan.Suspend(s.ctx[node], server); err != nil {
		s.t.Fatal(err)
	}
	for banyan.Send(s.ctx[node], server, "junk") == nil {
	}
	time.AfterFunc(d, func() {
		if err := banyan.Resume(s.ctx[node], server); err != nil {
			s.t.Error(err)
		}
	})
}

// Names that are registered while a name server has no room are known to all nodes afterwards, and more can be
// registered from each. The server does not end, whoever needs it meanwhile.
func TestNamesWhileAServerIsFull(t *testing.T) {
	for _, which := range []string{"a@sim", "b@sim", "c@sim"} { // c is the boss, at which all begin
		t.Run(which, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSmallSim(t, "a@sim", "b@sim", "c@sim")
				s.Connect()
				pass(time.Minute)
				s.agree()
				before, _ := s.Node(which).Whereis("global_name_server")
				p := banyantest.NewProbe(t, s.Node("a@sim"))
				for i := range 20 {
					if i%5 == 0 {
						s.full(which, time.Duration(i)*200*time.Millisecond)
					}
					for _, n := range s.names {
						if n == which {
							continue
						}
						if err := global.Register(banyan.Within(s.ctx[n], time.Minute), fmt.Sprint(i, n), p.PID()); err != nil {
							t.Fatal(err)
						}
					}
				}
				pass(time.Minute)
				for _, n := range s.names {
					if err := global.Register(banyan.Within(s.ctx[n], time.Minute), "of "+n, p.PID()); err != nil {
						t.Errorf("from %s: %v", n, err)
					}
				}
				s.agree()
				if now, _ := s.Node(which).Whereis("global_name_server"); now != before {
					t.Error("the server has ended")
				}
			})
		})
	}
}

// Nodes that meet while one of them has no room agree in the end.
func TestNodesMeetWhileAServerIsFull(t *testing.T) {
	for _, late := range []time.Duration{time.Millisecond, 300 * time.Millisecond, 5 * time.Second} {
		t.Run(late.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSmallSim(t, "a@sim", "b@sim", "c@sim")
				p := banyantest.NewProbe(t, s.Node("a@sim"))
				if err := global.Register(s.ctx["a@sim"], "early", p.PID()); err != nil {
					t.Fatal(err)
				}
				s.full("b@sim", late)
				s.Connect()
				pass(5 * time.Minute)
				s.agree()
				for _, n := range s.names {
					if err := global.Register(s.ctx[n], "of "+n, p.PID()); err != nil {
						t.Errorf("from %s: %v", n, err)
					}
				}
				s.agree()
			})
		})
	}
}

var (
	leaves = global.NewMethod("test_leaves", func(context.Context, any, banyan.PID, banyan.PID) banyan.PID {
		runtime.Goexit()
		return banyan.PID{}
	})
	hangs = global.NewMethod("test_hangs", func(ctx context.Context, _ any, _, _ banyan.PID) banyan.PID {
		<-ctx.Done()
		return banyan.PID{}
	})
)

// A method that ends its goroutine, or does not return, is replaced by the default. The name server lives on.
func TestMethodsThatDoNotAnswer(t *testing.T) {
	for name, method := range map[string]global.Method{"leaves": leaves, "hangs": hangs} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(t, 1, "a@sim", "b@sim")
				var servers []banyan.PID
				for _, n := range s.names {
					p := banyantest.NewProbe(t, s.Node(n))
					if err := global.Register(s.ctx[n], "till", p.PID(), method); err != nil {
						t.Fatal(err)
					}
					pid, _ := s.Node(n).Whereis("global_name_server")
					servers = append(servers, pid)
				}
				s.Connect()
				pass(3 * time.Minute)
				s.agree()
				for i, n := range s.names {
					if pid, err := global.Whereis(s.ctx[n], "till"); err != nil || pid.Node != "a@sim" {
						t.Error(s.view(n), err)
					}
					if now, _ := s.Node(n).Whereis("global_name_server"); now != servers[i] {
						t.Error("the server of", n, "has ended")
					}
				}
			})
		})
	}
}

var (
	waitsEnded = make(chan struct{}, 1)
	_          = global.NewMethod("test_waits", func(ctx context.Context, _ any, _, _ banyan.PID) banyan.PID {
		<-ctx.Done()
		waitsEnded <- struct{}{}
		return banyan.PID{}
	})
)

// A method ends with the process for which it chooses, also if that is killed.
func TestMethodEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		a, b := banyantest.NewProbe(t, n), banyantest.NewProbe(t, n)
		caller, err := banyan.Go(n, func(self *banyan.Self) error {
			_, err := global.ResolveIt(self, etf.Export{Module: "banyan", Function: "test_waits", Arity: 3}, "x", a.PID(), b.PID())
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		if err := banyan.SendExit(n.Context(t.Context()), caller, banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		select {
		case <-waitsEnded:
		default:
			t.Error("the method goes on")
		}
	})
}
