// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/erlio"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/supervisor"
)

type deadlineServer struct{}

type deadlinePing struct{}

func (deadlinePing) Call(*deadlineServer, *banyan.Self) (int, error) { return 0, nil }

type deadlineNote struct{}

func (deadlineNote) Cast(*deadlineServer, *banyan.Self) error { return nil }

// inHandler runs the function of a runner in its handler.
type inHandler struct{}

type runner struct{ f func(context.Context) }

func (inHandler) Cast(r *runner, self *banyan.Self) error { r.f(self); return nil }

func init() {
	banyan.RegisterCall[deadlinePing]("deadline_ping")
	banyan.RegisterCast[deadlineNote]("deadline_note")
}

// waysToWait is what can wait for the node of a process. The results do not matter.
func waysToWait(pid banyan.PID) map[string]func(context.Context) {
	node, to := pid.Node, banyan.At[*deadlineServer]("s", pid.Node)
	sup := banyan.At[*supervisor.Server]("sup", node)
	return map[string]func(context.Context){
		"Call":             func(c context.Context) { banyan.Call(c, to, deadlinePing{}) },
		"CallRetry":        func(c context.Context) { banyan.CallRetry(c, to, deadlinePing{}) },
		"Cast":             func(c context.Context) { banyan.Cast(c, to, deadlineNote{}) },
		"Resolve":          func(c context.Context) { to.Resolve(c) },
		"Connect":          func(c context.Context) { banyan.NodeOf(c).Connect(c, node) },
		"Send":             func(c context.Context) { banyan.Send(c, pid, 1) },
		"SendName":         func(c context.Context) { banyan.SendName(c, "s", node, 1) },
		"SendExit":         func(c context.Context) { banyan.SendExit(c, pid, banyan.ErrNormal) },
		"SetGroupLeader":   func(c context.Context) { banyan.SetGroupLeader(c, pid, pid) },
		"Inspect":          func(c context.Context) { banyan.Inspect(c, pid) },
		"Suspend":          func(c context.Context) { banyan.Suspend(c, pid) },
		"Resume":           func(c context.Context) { banyan.Resume(c, pid) },
		"SpawnAt":          func(c context.Context) { banyan.SpawnAt[*deadlineServer](c, node, "s") },
		"SpawnAt, bound":   func(c context.Context) { banyan.SpawnAt[*deadlineServer](c, node, "s", banyan.StartTimeout(time.Hour)) },
		"SpawnFunc":        func(c context.Context) { banyan.SpawnFunc(c, node, "m", "f", nil) },
		"RunAt":            func(c context.Context) { friend.Of[banyan.Node]().RunAt(c, node, "m", "f", nil) },
		"rpc.Call":         func(c context.Context) { rpc.Call[int](c, node, "m", "f") },
		"rpc.BlockCall":    func(c context.Context) { rpc.BlockCall[int](c, node, "m", "f") },
		"rpc.Cast":         func(c context.Context) { rpc.Cast(c, node, "m", "f") },
		"rpc.Async":        func(c context.Context) { rpc.Async[int](c, node, "m", "f").Await(c) },
		"supervisor.Count": func(c context.Context) { supervisor.Count(c, sup) },
		"supervisor.Stop":  func(c context.Context) { supervisor.Stop(c, sup, banyan.ErrNormal) },
		"ops.ReadTables":   func(c context.Context) { ops.ReadTables(c, node) },
		"erlio.PutChars":   func(c context.Context) { erlio.PutChars(c, pid, "x") },
		"erlio.GetLine":    func(c context.Context) { erlio.GetLine(c, pid, "x") },
		"cluster.At":       func(c context.Context) { ops.ClusterAt[cluster.Member](node).Members(c) },
		"rpc.MultiCall": func(c context.Context) {
			for range rpc.MultiCall[int](c, []banyan.Atom{node, node}, "m", "f") {
			}
		},
	}
}

// Whatever waits for a silent host ends at its deadline: without a link, over a link, and behind a full one.
func TestDeadlinesOnASilentHost(t *testing.T) {
	bounds := map[string]func(context.Context) (context.Context, func()){
		"Within":  func(c context.Context) (context.Context, func()) { return banyan.Within(c, time.Second), func() {} },
		"timeout": func(c context.Context) (context.Context, func()) { return context.WithTimeout(c, time.Second) },
		"cancel": func(c context.Context) (context.Context, func()) {
			c, cancel := context.WithCancel(c)
			time.AfterFunc(time.Second, cancel)
			return c, cancel
		},
	}
	for _, link := range []string{"no", "a silent", "a full"} {
		synctest.Test(t, func(t *testing.T) {
			sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
			a := sim.Node("a@sim")
			ctx := a.Context(t.Context())
			pid := banyan.PID{Node: "b@sim", ID: 99, Creation: sim.Node("b@sim").Creation()}
			if link != "no" {
				sim.Connect("a@sim", "b@sim")
				<-time.After(time.Second)
			}
			sim.Isolate("b@sim")
			if link == "a full" {
				fillLink(ctx, pid)
			}
			var wg sync.WaitGroup
			for name, wait := range waysToWait(pid) {
				for how, bound := range bounds {
					from := func(who string) func(context.Context) {
						wg.Add(1)
						return func(c context.Context) {
							defer wg.Done()
							c, cancel := bound(c)
							defer cancel()
							began := time.Now()
							wait(c)
							if time.Since(began) > 1200*time.Millisecond {
								t.Errorf("%s from a %s with %s and %s link: %v", name, who, how, link, time.Since(began))
							}
						}
					}
					go from("goroutine")(ctx)
					server, err := banyan.SpawnState(a, &runner{from("server")})
					if err == nil {
						err = banyan.Cast(ctx, server, inHandler{})
					}
					if err != nil {
						t.Fatal(err)
					}
				}
			}
			wg.Wait()
		})
	}
}

// fillLink sends until the link to a silent node and the buffers behind it are full.
func fillLink(ctx context.Context, to banyan.PID) {
	for range 3 {
		for banyan.Send(banyan.NoWait(ctx), to, make([]byte, 8<<10)) == nil {
		}
		synctest.Wait()
	}
}

// Many frozen peers hold up the stop of a node no longer than one does.
func TestStopWithFrozenPeers(t *testing.T) {
	stop := func(peers int) (took time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			names := nodeNames(1 + peers)
			sim := banyantest.Cluster(t, banyantest.Nodes(names...))
			n := sim.Node(names[0])
			for _, peer := range names[1:] {
				sim.Connect(names[0], peer)
				sim.Isolate(peer)
				fillLink(n.Context(t.Context()), banyan.PID{Node: banyan.Atom(peer), ID: 99, Creation: sim.Node(peer).Creation()})
			}
			began := time.Now()
			if err := n.Stop(t.Context()); err != nil {
				t.Error(err)
			}
			took = time.Since(began)
		})
		return took
	}
	if one, many := stop(1), stop(16); one == 0 || many > one+one/2 {
		t.Errorf("one peer: %v, sixteen: %v", one, many)
	}
}
