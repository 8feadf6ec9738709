// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// frozenCluster has a node a that b answers, and hosts c and d that take a connection and say nothing.
func frozenCluster(t *testing.T, f func(t *testing.T, c *banyantest.Sim, a *banyan.Node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim", "d@sim"))
		c.Connect("a@sim", "b@sim")
		c.Partition("a@sim", "c@sim")
		c.Partition("a@sim", "d@sim")
		f(t, c, c.Node("a@sim"))
	})
}

// took fails if what began then has not lasted that long.
func took(t *testing.T, what string, begin time.Time, want time.Duration) {
	t.Helper()
	if d := time.Since(begin); d < want-10*time.Millisecond || d > want+10*time.Millisecond {
		t.Errorf("%s took %v, want %v", what, d, want)
	}
}

// A call ends at its own deadline, whether it waits for a connection, for room in a link, or for the reply.
func TestOneDeadlineForTheWholeCall(t *testing.T) {
	frozenCluster(t, func(t *testing.T, c *banyantest.Sim, a *banyan.Node) {
		ctx := a.Context(t.Context())
		here, err := banyan.SpawnState(c.Node("b@sim"), &archive{})
		if err != nil {
			t.Fatal(err)
		}
		full, err := banyan.RefOf[*archive](a, here.PID())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := banyan.Call(ctx, full, fetch{1}); err != nil {
			t.Fatal(err)
		}
		c.Partition("a@sim", "b@sim")
		for range 5 { // until it stays full
			for banyan.Send(banyan.NoWait(ctx), here.PID(), make([]byte, 4000)) == nil {
			}
			synctest.Wait()
		}
		p := banyantest.NewProbe(t, a)
		for what, to := range map[string]banyan.Dest[*archive]{"connecting": banyan.At[*archive]("x", "c@sim"), "room": full} {
			try := func(ctx context.Context) {
				begin := time.Now()
				_, err := banyan.Call(ctx, to, fetch{1}, banyan.Timeout(time.Second))
				took(t, what, begin, time.Second)
				if !errors.Is(err, banyan.ErrTimeout) || !errors.Is(err, banyan.ErrNotDelivered) {
					t.Errorf("%s: %v", what, err)
				}
				begin = time.Now()
				_, err = banyan.Call(banyan.Within(ctx, 2*time.Second), to, fetch{1})
				took(t, what, begin, 2*time.Second)
				if !errors.Is(err, banyan.ErrTimeout) {
					t.Errorf("%s: %v", what, err)
				}
				// The attempt to connect is shared, and may end sooner.
				_, err = banyan.Call(ctx, to, fetch{1})
				if !errors.Is(err, banyan.ErrTimeout) {
					t.Errorf("%s, by default: %v", what, err)
				}
			}
			try(ctx)
			p.Do(func(self *banyan.Self) { try(self) })
		}
		begin := time.Now()
		if err := banyan.Send(banyan.Within(ctx, time.Second), here.PID(), 1); !errors.Is(err, banyan.ErrTimeout) {
			t.Error(err)
		}
		took(t, "a message", begin, time.Second)
	})
}

// Monitors and links to hosts that do not answer hold nobody up; what comes of them is told when it is known.
func TestMonitorsAndLinksDoNotWait(t *testing.T) {
	frozenCluster(t, func(t *testing.T, c *banyantest.Sim, a *banyan.Node) {
		p := banyantest.NewProbe(t, a)
		far := banyan.PID{Node: "d@sim", ID: 7, Creation: 1}
		var name, pid banyan.Reference
		p.Do(func(self *banyan.Self) {
			begin := time.Now()
			self.TrapExits(true)
			name, pid = self.MonitorName("x", "c@sim"), self.Monitor(far)
			self.Demonitor(self.Monitor(far))
			_ = self.Link(far)
			self.MonitorNode("c@sim", true)
			took(t, "asking", begin, 0)
		})
		banyantest.Expect(p, 10*time.Second, func(d banyan.Down) bool { return d.Monitor == name && d.Reason == banyan.ErrNoConnection })
		banyantest.Expect(p, 10*time.Second, func(d banyan.Down) bool { return d.Monitor == pid })
		banyantest.Expect(p, 10*time.Second, func(e banyan.Exit) bool { return e.From == far })
		banyantest.Expect[banyan.NodeDown](p, 10*time.Second)
		banyantest.ExpectNo[banyan.Down](p, time.Minute)
	})
}

// What is asked for before there is a connection comes before what is sent then, and can be taken back.
func TestWantedBeforeSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		p, q := banyantest.NewProbe(t, c.Node("a@sim")), banyantest.NewProbe(t, c.Node("b@sim"))
		pid, err := banyan.Go(c.Node("b@sim"), func(self *banyan.Self) error { // it ends as soon as it hears something
			if _, err := banyan.ReceiveOf[banyan.Atom](self, self); err != nil {
				return err
			}
			return errBoom
		})
		if err != nil {
			t.Fatal(err)
		}
		p.Do(func(self *banyan.Self) {
			self.TrapExits(true)
			self.Monitor(pid)
			_ = self.Link(pid)
			_ = self.Link(q.PID())
			self.Unlink(q.PID())
			self.Demonitor(self.Monitor(q.PID()))
			if err := banyan.Send(self, pid, banyan.Atom("go")); err != nil {
				t.Error(err)
			}
		})
		banyantest.Expect(p, time.Second, func(d banyan.Down) bool { return d.Reason.Error() == errBoom.Error() })
		banyantest.Expect(p, time.Second, func(e banyan.Exit) bool { return e.Reason.Error() == errBoom.Error() })
		q.Exit(banyan.ErrKilled)
		banyantest.ExpectNo[banyan.Exit](p, time.Second)
		banyantest.ExpectNo[banyan.Down](p, time.Second)
	})
}

// Nobody waits for the connection to another: who can answer does so at once, and the rest are over together.
func TestCallAllSideBySide(t *testing.T) {
	frozenCluster(t, func(t *testing.T, c *banyantest.Sim, a *banyan.Node) {
		s, err := banyan.SpawnState(c.Node("b@sim"), &archive{})
		if err != nil {
			t.Fatal(err)
		}
		var refs []banyan.Ref[*archive]
		for _, pid := range []banyan.PID{{Node: "c@sim", ID: 7, Creation: 1}, {Node: "d@sim", ID: 7, Creation: 1}, s.PID(), {Node: "c@sim", ID: 8, Creation: 1}} {
			ref, err := banyan.RefOf[*archive](a, pid)
			if err != nil {
				t.Fatal(err)
			}
			refs = append(refs, ref)
		}
		all := func(ctx context.Context) {
			begin, n := time.Now(), 0
			for r := range banyan.CallAll(ctx, banyan.Refs(refs...), fetch{1}, banyan.Timeout(3*time.Second)) {
				n++
				if r.From == s.PID() {
					took(t, "the one that lives", begin, 0)
					if r.Err != nil {
						t.Error(r.Err)
					}
				} else {
					took(t, "the others", begin, 3*time.Second)
					if !errors.Is(r.Err, banyan.ErrTimeout) || !errors.Is(r.Err, banyan.ErrNotDelivered) {
						t.Error(r.Err)
					}
				}
			}
			if n != len(refs) {
				t.Errorf("%d replies", n)
			}
		}
		all(a.Context(t.Context()))
		<-time.After(time.Minute) // so that the attempts to connect are new ones
		banyantest.NewProbe(t, a).Do(func(self *banyan.Self) { all(self) })
		c.Heal("a@sim", "c@sim")
		<-time.After(time.Minute)
		begin, nobody := time.Now(), 0
		for r := range banyan.CallAll(a.Context(t.Context()), banyan.Refs(refs[0], refs[2]), fetch{1}) {
			if errors.Is(r.Err, banyan.ErrNoProcess) {
				nobody++
			}
		}
		took(t, "a connection that is made", begin, 0)
		if nobody != 1 {
			t.Errorf("%d say that there is no process", nobody)
		}
	})
}
