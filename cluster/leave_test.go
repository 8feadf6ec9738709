// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/ops"
)

// finds is a Discovery that finds something after a while.
type finds struct {
	after time.Duration
	addrs []string
}

func (f finds) Discover(ctx context.Context, found func([]string)) error {
	select {
	case <-time.After(f.after):
		found(f.addrs)
	case <-ctx.Done():
	}
	return nil
}

// A node whose start ends early, because it stops or because the caller gives up, is no member afterwards: at once,
// not when it is found silent.
func TestStartThatEndsEarly(t *testing.T) {
	for name, end := range map[string]func(n *banyan.Node, cancel func()){
		"the node stops":      func(n *banyan.Node, _ func()) { _ = n.Stop(context.Background()) },
		"the caller gives up": func(_ *banyan.Node, cancel func()) { cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				a, b := w.c["n01@sim"], w.sim.Start("b@sim")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				heard := make(chan struct{})
				go func() {
					for e := range a.Events(ctx) {
						if e.Kind == cluster.Joined && e.Member.Name == "b@sim" {
							end(b, cancel)
							close(heard)
							return
						}
					}
				}()
				_, err := cluster.Start(ctx, b, w.config("b@sim"))
				<-heard
				if err == nil {
					t.Log("it was Up before")
				}
				<-time.After(3 * time.Second)
				if m, ok := a.Member("b@sim"); ok && m.State != cluster.Left {
					t.Errorf("b is %v and %v; Start had said %v", m.State, m.Reach, err)
				}
				if _, ok := b.Whereis("banyan_cluster"); ok && err != nil {
					t.Error("b's server is left")
				}
			})
		})
	}
}

// A node that stops while it looks for others never becomes a member.
func TestNodeStopsWhileItLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		b, cfg := w.sim.Start("b@sim"), w.config("b@sim")
		cfg.Discovery = []cluster.Discovery{finds{2 * time.Second, w.seeds}}
		ended := make(chan error, 1)
		go func() {
			_, err := cluster.Start(context.Background(), b, cfg)
			ended <- err
		}()
		<-time.After(time.Second)
		if err := b.Stop(context.Background()); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, banyan.ErrNodeStopped) {
			t.Error(err)
		}
		<-time.After(time.Minute)
		if m, ok := w.c["n01@sim"].Member("b@sim"); ok {
			t.Errorf("b is %v and %v", m.State, m.Reach)
		}
	})
}

// Leave, Drain, Stop and the end of a context may all come at once, in any order: the node leaves once, and nothing
// panics or hangs.
func TestAllWaysOutAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.awaitAll(settled)
		for i, name := range w.names[1:] {
			c := w.c[name]
			c.OnDrain(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			for j, out := range []func(){
				func() { _ = c.Drain(ctx) }, // its context ends in the middle
				func() { c.Leave(t.Context()) },
				func() { c.Leave(ctx) },
				func() { _ = w.sim.Node(name).Stop(t.Context()) },
				cancel,
			} {
				wg.Go(func() {
					<-time.After(time.Duration(j*i*10) * time.Millisecond)
					out()
				})
			}
			wg.Wait()
			if err := c.Err(); !errors.Is(err, cluster.ErrLeft) {
				t.Error(err)
			}
			w.await(w.c["n01@sim"], settled, name+" left", func(all []cluster.Member) bool { return all[i+1].State == cluster.Left })
		}
	})
}

// deaf is a Discovery of a client library that knows no contexts, or of one that panics.
type deaf struct{ panics bool }

func (d deaf) Discover(context.Context, func([]string)) error {
	if d.panics {
		panic("no discovery today")
	}
	<-time.After(time.Hour)
	return nil
}

// What a Discovery does is no reason not to start, and not to leave.
func TestDiscoveryThatHangsOrPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		b, cfg := w.sim.Start("b@sim"), w.config("b@sim")
		cfg.Discovery = append(cfg.Discovery, deaf{}, deaf{panics: true})
		c, err := cluster.Start(t.Context(), b, cfg)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		c.Leave(ctx)
		if d := time.Since(began); d > 3*time.Second {
			t.Errorf("with a context of 1s it took %v", d)
		}
		<-time.After(time.Hour) // synctest wants the Discovery to end
	})
}

// stuck is a Network whose connections take an hour, whatever the context says, and whose end does, too.
type stuck struct{ cluster.Network }

func (stuck) Dial(context.Context, string) (net.Conn, error) {
	<-time.After(time.Hour)
	return nil, errors.New("at last")
}

func (s stuck) Listen(addr string) (net.Listener, error) {
	l, err := s.Network.Listen(addr)
	return stuckListener{l}, err
}

type stuckListener struct{ net.Listener }

func (l stuckListener) Close() error {
	<-time.After(time.Hour)
	return l.Listener.Close()
}

// Nor is what a Network does.
func TestNetworkThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		b, cfg := w.sim.Start("b@sim"), w.config("b@sim")
		cfg.Network = stuck{cfg.Network}
		began := time.Now()
		c, err := cluster.Start(t.Context(), b, cfg)
		if err != nil {
			t.Fatal(err)
		}
		if d := time.Since(began); d > 6*time.Second {
			t.Errorf("the start took %v, and JoinTime is 5 s", d)
		}
		began = time.Now()
		c.Leave(t.Context())
		if time.Since(began) > 5*time.Second {
			t.Errorf("the goodbye took %v", time.Since(began))
		}
		<-time.After(3 * time.Hour) // synctest wants all of it to end
	})
}

// A function of OnDrain that panics, or goes on when its time is over, is an error with its name. The program goes
// on, and so does the drain.
func TestHooksThatHangOrPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.awaitAll(settled)
		c, called := w.c["n02@sim"], 0
		c.OnDrain(func(context.Context) error { called++; return nil })
		c.OnDrain(func(context.Context) error { panic("boom") })
		c.OnDrain(func(context.Context) error { <-time.After(time.Minute); return nil })
		ctx := banyan.Within(w.sim.Node("n01@sim").Context(t.Context()), 10*time.Second)
		err := ops.ClusterAt[cluster.Member]("n02@sim").Quiesce(ctx)
		if err == nil || !strings.Contains(err.Error(), "boom") || strings.Count(err.Error(), "TestHooksThatHangOrPanic") != 2 || called != 1 {
			t.Errorf("%v; the last one was called %d times", err, called)
		}
		if err := ops.ClusterAt[cluster.Member]("n02@sim").Undrain(ctx); err != nil {
			t.Error(err)
		}
		<-time.After(time.Minute)
	})
}

// A drain that another node asks for is over when that node was told so: it says which process it waits for, and does
// not take the node out afterwards. One that waits for its turn ends with Undrain, too.
func TestDrainEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.awaitAll(settled)
		node, c := w.sim.Node("n02@sim"), w.c["n02@sim"]
		ref, err := banyan.SpawnState(node, &busy{}, banyan.Name("till"))
		if err != nil {
			t.Fatal(err)
		}
		if err := banyan.Cast(node.Context(t.Context()), ref, sleep{10 * time.Minute}); err != nil {
			t.Fatal(err)
		}
		one := w.sim.Node("n01@sim").Context(t.Context())
		ask := func(d time.Duration, leave bool) error {
			if leave {
				return ops.ClusterAt[cluster.Member]("n02@sim").Drain(banyan.Within(one, d))
			}
			return ops.ClusterAt[cluster.Member]("n02@sim").Quiesce(banyan.Within(one, d))
		}
		for _, leave := range []bool{false, true} {
			if err := ask(5*time.Second, leave); err == nil || errors.Is(err, banyan.ErrTimeout) || !strings.Contains(err.Error(), "till") {
				t.Errorf("it does not say what it waits for: %v", err)
			}
		}
		ended := make(chan error, 2)
		for range cap(ended) {
			go func() { ended <- ask(time.Minute, true) }()
		}
		<-time.After(5 * time.Second)
		if err := c.Undrain(t.Context()); err != nil {
			t.Fatal(err)
		}
		for range cap(ended) {
			if err := <-ended; !errors.Is(err, cluster.ErrUndrained) {
				t.Error(err)
			}
		}
		go func() { _ = ask(30*time.Minute, true) }()
		<-time.After(5 * time.Second)
		w.sim.Kill("n01@sim") // nobody waits for that drain any more
		<-time.After(30 * time.Second)
		if err := c.Undrain(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-time.After(15 * time.Minute)
		if m := c.Self(); m.State != cluster.Up || c.Err() != nil {
			t.Errorf("it is %v: %v", m.State, c.Err())
		}
	})
}

// busy is a server that does not answer.
type busy struct{}

type sleep struct{ For time.Duration }

func (m sleep) Cast(*busy, *banyan.Self) error { <-time.After(m.For); return nil }

// asks is a log handler that asks the cluster how it is whenever something is logged.
type asks struct {
	mu sync.Mutex
	c  *cluster.Cluster
	n  int
}

func (h *asks) Handle(context.Context, slog.Record) error {
	h.mu.Lock()
	c := h.c
	h.n++
	h.mu.Unlock()
	if c != nil {
		c.Self()
		c.Addr()
		for range c.Members() {
		}
	}
	return nil
}
func (h *asks) WithAttrs([]slog.Attr) slog.Handler       { return h }
func (h *asks) WithGroup(string) slog.Handler            { return h }
func (h *asks) Enabled(context.Context, slog.Level) bool { return true }

// A log handler may ask the cluster how it is, whatever is logged and wherever that happens.
func TestLogHandlerMayAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &asks{}
		w := &world{t: t, names: nodeNames(3), c: map[string]*cluster.Cluster{}}
		w.sim = banyantest.Cluster(t, banyantest.Nodes(w.names...), banyantest.NodeOptions(banyan.WithLogger(slog.New(h))))
		w.seeds = static{w.addr("n01@sim"), w.addr("n03@sim")}
		w.start("n01@sim")
		c := w.start("n02@sim")
		h.mu.Lock()
		h.c = c
		h.mu.Unlock()
		w.change = func(c *cluster.Config) { c.Secret = "another" }
		w.seeds = nil
		w.start("n03@sim")
		<-time.After(time.Minute) // n03 is found, and refused
		w.sim.Kill("n01@sim")
		w.await(c, settled, "n01 unreachable", is("n01@sim", cluster.Up, cluster.Unreachable))
		synctest.Wait()
		h.mu.Lock()
		defer h.mu.Unlock()
		h.c = nil
		if h.n < 10 {
			t.Errorf("%d records were logged", h.n)
		}
	})
}

// A node that is stopped in a hurry has left all the same: its goodbye is sent at once, and not when the gossip comes
// round.
func TestHastyGoodbye(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.awaitAll(settled)
		for i, within := range []time.Duration{0, time.Millisecond, 30 * time.Millisecond} {
			name := w.names[i+1]
			ctx, cancel := context.WithTimeout(t.Context(), within)
			_ = w.sim.Node(name).Stop(ctx) // that it was not finished is no wonder
			cancel()
			w.await(w.c["n01@sim"], 100*time.Millisecond, name+" left", is(name, cluster.Left, cluster.Departed))
		}
	})
}
