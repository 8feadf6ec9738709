// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
)

// serverName is the registered name of the process that answers for a node's part in the cluster.
const serverName = ops.ClusterProcess

// done is the reply of calls that have nothing to say.
const done banyan.Atom = "ok"

// serverKind is what the runtime calls it.
const serverKind = "*cluster.remoteServer"

// remoteServer answers other nodes: members, and tools that are none.
type remoteServer struct {
	c       *Cluster
	began   time.Time
	pending int                 // answers that are yet to be given
	asked   map[*asked]struct{} // what is done for them
	closing bool                // the cluster has ended
}

func init() {
	banyan.RegisterType[Member]()
	banyan.RegisterType[Load]()
	ops.RegisterMember[Member]()
	banyan.RegisterType[forgotten]()
	banyan.RegisterCast[forgetNote]("banyan_cluster_forget_note")
	banyan.RegisterError("cluster.left", ErrLeft)
	banyan.RegisterError("cluster.undrained", ErrUndrained)
	banyan.RegisterError("cluster.unknown", ErrUnknown)
	banyan.RegisterError("cluster.reachable", ErrReachable)
}

func (c *Cluster) startServer() error {
	began := time.Now()
	nodelocal.Set[ops.ClusterBackend](c.node, opsBackend{c})
	err := c.keepRunning(string(serverName), func() (banyan.PID, error) {
		ref, err := banyan.SpawnState(c.node, &remoteServer{c: c, began: began}, banyan.Name(serverName))
		if err == nil {
			c.server = ref
		}
		return ref.PID(), err
	})
	if err != nil {
		return err
	}
	go func() { // ends with c
		<-c.done
		_ = banyan.Cast(c.node.Context(context.Background()), c.server, closing{}) // it may have ended with the node
	}()
	return nil
}

// closing tells the server that the cluster has ended.
type closing struct{}

// Cast ends the server once all have their answers.
func (closing) Cast(s *remoteServer, self *banyan.Self) error {
	s.closing = true
	return s.close(self)
}

func (s *remoteServer) close(self *banyan.Self) error {
	if s.closing && s.pending == 0 {
		self.Stop(nil)
	}
	return nil
}

// asked is something that takes its time, for a node that waits for it.
type asked struct {
	by     banyan.Atom
	cancel context.CancelFunc
}

// answered tells the server that an answer was given.
type answered struct{ to *asked }

// Immutable lets it be sent as it is.
func (answered) Immutable() {}

// Cast notes it.
func (m answered) Cast(s *remoteServer, self *banyan.Self) error {
	delete(s.asked, m.to)
	s.pending--
	return s.close(self)
}

// Info hears that the link to a node is lost which has asked for something: nobody waits for that any more.
func (s *remoteServer) Info(_ *banyan.Self, m any) error {
	if down, ok := m.(banyan.NodeDown); ok {
		for a := range s.asked {
			if a.by == down.Node {
				a.cancel()
			}
		}
	}
	return nil
}

// longest is how long something may take for a caller who does not say how long it waits.
const longest = time.Hour

// later does what takes its time beside the server, and then answers the call that is served. It ends in time for the
// answer, and when the caller's node is gone. It is no process's: one that is not in a handler may be waited for, and
// the server itself is not, when the node drains.
func (s *remoteServer) later(self *banyan.Self, waits, reserve time.Duration, do func(ctx context.Context) error) {
	if t, ok := self.Deadline(); ok {
		waits = time.Until(t)
	}
	if waits <= 0 {
		waits = longest
	}
	ctx, cancel := context.WithTimeout(context.Background(), waits-min(waits/2, reserve))
	a := &asked{self.Caller().Node, cancel}
	if a.by != "" && a.by != self.Node().Name() {
		self.MonitorNode(a.by, true)
	}
	if s.asked == nil {
		s.asked = map[*asked]struct{}{}
	}
	s.asked[a] = struct{}{}
	s.pending++
	answer, pid := banyan.Defer[banyan.Atom](self), self.PID()
	go func() {
		defer cancel()
		if err := do(ctx); err != nil {
			_ = answer.Fail(err) // who asked may have given up
		} else {
			_ = answer.Reply(done)
		}
		if ref, err := banyan.RefOf[*remoteServer](s.c.node, pid); err == nil {
			_ = banyan.Cast(s.c.node.Context(context.Background()), ref, answered{a}) // it may have ended with the node
		}
	}()
}

var _ ops.MemberServer[Member] = (*remoteServer)(nil)

func (s *remoteServer) Members() []Member {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.c.core.members()
}

func (s *remoteServer) Describe() ops.MemberInfo[Member] {
	n := s.c.node
	info := ops.MemberInfo[Member]{
		Member: s.c.Self(), Cluster: s.c.cfg.Cluster, Began: s.began,
		OSPID: os.Getpid(), Go: runtime.Version(), System: runtime.GOOS + "/" + runtime.GOARCH,
		MaxProcesses: n.MaxProcesses(), Links: slices.Sorted(slices.Values(n.Nodes())),
	}
	if build, ok := debug.ReadBuildInfo(); ok {
		info.Program = build.Path
	}
	return info
}

// answerTime is the part of a caller's timeout that is reserved for the answer.
const answerTime = time.Second / 2

func (s *remoteServer) Drain(self *banyan.Self, leave bool, timeout time.Duration) {
	if leave {
		s.later(self, timeout, leaveTime+answerTime, s.c.drainIfQuiet)
	} else {
		s.later(self, timeout, answerTime, s.c.Quiesce)
	}
}

func (s *remoteServer) Undrain(self *banyan.Self) { s.later(self, 0, 0, s.c.Undrain) }

func (s *remoteServer) Forget(name banyan.Atom) error { return s.c.Forget(name) }

// forgetNote tells what was forgotten elsewhere.
type forgetNote struct{ List []forgotten }

// Cast notes it.
func (m forgetNote) Cast(s *remoteServer, _ *banyan.Self) error {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	for _, f := range m.List[:min(len(m.List), maxForgotten)] {
		s.c.forget(f)
	}
	return nil
}
