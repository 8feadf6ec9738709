// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/supervisor"
)

func init() {
	banyan.RegisterCall[orders]("") // it may get fields
}

// agentName is the registered name of the process that takes orders for a node, agentKey its name in the database.
const agentName banyan.Atom = "banyan_place_agent"

func agentKey(node banyan.Atom) string { return "place-agent/" + string(node) }

// orders are what the planner of a tree tells all nodes: where the children are, and to each what it is to run.
type orders struct {
	Tree         string
	Planner, Seq uint64
	Agent        uint64 // whom the planner believes to speak to
	List         []planner.Order
}

// agent runs the children of trees on this node. All of them are held by one name of the database: when its token is
// not valid any more they are killed, and others may start them.
type agent struct {
	p    *Placer
	held atomic.Pointer[db.Token]

	mu      sync.Mutex
	keepers map[*localChild]*keeper // of the present run
	turns   *turns                  // likewise: those that its keepers have end with it
	closed  bool                    // no child starts here any more
	here    map[*tenure]bool
	none    *pace.Latch // opens when nobody is here; nil: nobody waits

	parents sync.Map // banyan.PID to *keeper: all that there were
}

func newAgent(p *Placer) *agent { return &agent{p: p, here: map[*tenure]bool{}} }

// token is that of the agent's name; one that was never valid if it has none.
func (a *agent) token() db.Token {
	if t := a.held.Load(); t != nil {
		return *t
	}
	return db.Token{}
}

// agentServer is the agent's process.
type agentServer struct{ *agent }

// worker is the agent as a child of the node's part in the placement.
func (a *agent) worker() supervisor.Item {
	return supervisor.Worker(string(agentName), func(_ context.Context, self *banyan.Self) (*agentServer, error) {
		a.mu.Lock()
		a.keepers, a.turns = map[*localChild]*keeper{}, &turns{pressure: a.p.pressure}
		a.mu.Unlock()
		a.parents.Clear()
		a.held.Store(nil) // the previous agent's token may look valid for a moment, and nothing watches it
		self.Go(func(ctx context.Context) error { return a.hold(ctx, self.PID()) })
		return &agentServer{a}, nil
	}, supervisor.With(banyan.Name(agentName)))
}

// Terminate leaves nobody behind who runs without the agent.
func (a *agentServer) Terminate(*banyan.Self, error) { a.kill() }

// hold keeps the agent's name in the database, as far as that can be.
func (a *agent) hold(ctx context.Context, pid banyan.PID) error {
	told := false
	for ctx.Err() == nil && !a.p.closing.Load() {
		token, err := a.p.names.Register(a.p.node.Context(ctx), agentKey(a.p.node.Name()), pid)
		if err != nil {
			if !told {
				logqueue.Of(a.p.node).Info("place: node cannot run children of trees yet", "error", err)
			}
			told = true
			backoff.Sleep(ctx, turnTime)
			continue
		}
		told = false
		a.held.Store(&token)
		select {
		case <-token.Done():
		case <-ctx.Done():
		}
		a.kill()
	}
	return nil
}

// kill kills all children here: their places are lost.
func (a *agent) kill() {
	for _, t := range a.tenures() {
		t.kill()
	}
}

func (a *agent) tenures() []*tenure {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Keys(a.here))
}

// keeper gives that of a child. It is begun with the child's first order on this node.
func (a *agentServer) keeper(self *banyan.Self, c *localChild) (*keeper, error) {
	a.mu.Lock()
	k, turns := a.keepers[c], a.turns
	a.mu.Unlock()
	if k != nil {
		return k, nil
	}
	k = &keeper{a: a.agent, turns: turns, c: &childProcess{localChild: c, seen: &procinfo.Child{ID: c.d.name}}}
	ref, err := banyan.SpawnState(self, k, banyan.Linked(), banyan.TrapExits())
	if err != nil {
		return nil, err
	}
	k.pid = ref.PID()
	a.parents.Store(k.pid, k)
	a.mu.Lock()
	a.keepers[c], k.closed = k, a.closed
	a.mu.Unlock()
	return k, nil
}

// tokenOf finds the token of a placed process, or of the one that it comes from.
func (p *Placer) tokenOf(self *banyan.Self) db.Token {
	pid, parent := self.PID(), self.Parent()
	for range 100 { // nobody has trees as deep as that
		if a := p.placed.get(pid); a != nil {
			return a.tenure.token
		}
		if p.agent != nil {
			if k, ok := p.agent.parents.Load(parent); ok {
				if t := k.(*keeper).starting.Load(); t != nil {
					return t.tenure.token
				}
			}
		}
		i, ok := p.node.Info(parent)
		if !ok {
			break
		}
		pid, parent = parent, i.Parent
	}
	return db.Token{}
}

func (a *agent) enter(t *tenure) {
	a.mu.Lock()
	a.here[t] = true
	a.mu.Unlock()
}

func (a *agent) leave(t *tenure) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.here, t)
	if len(a.here) == 0 && a.none != nil {
		a.none.Open()
		a.none = nil
	}
}

// empty waits until no child is here.
func (a *agent) empty(ctx context.Context) error {
	a.mu.Lock()
	if len(a.here) == 0 {
		a.mu.Unlock()
		return nil
	}
	if a.none == nil {
		a.none = new(pace.Latch)
	}
	l := a.none
	a.mu.Unlock()
	return l.Wait(ctx)
}

// noLimit is a timeout that never expires, and can be added to.
const noLimit = 10 * 365 * 24 * time.Hour

// closeTime is how long a node that closes waits for its children to stop.
func (a *agent) closeTime() time.Duration {
	limit := replyGrace + 3*stopTime + time.Second
	for _, tree := range a.p.trees {
		for _, c := range tree.t.children { // they stop in order; each has its time for a turn, a reply and Terminate
			extra := max(min(c.spec.Patience(), noLimit)-stopTime, 0)
			limit = min(limit+3*extra, noLimit)
		}
	}
	return limit
}

// close stops all children in order, and kills those that take too long. Then other nodes may start them.
func (a *agent) close() {
	a.mu.Lock()
	a.closed = true
	list := slices.Collect(maps.Values(a.keepers))
	a.mu.Unlock()
	for _, k := range list {
		k.close()
	}
	ctx, cancel := context.WithTimeout(a.p.node.Context(context.Background()), a.closeTime())
	defer cancel()
	if a.empty(ctx) != nil {
		a.kill()
	}
	_ = a.p.names.Unregister(ctx, agentKey(a.p.node.Name())) // or with all names of the node, soon
}

// Call takes orders. It does not wait for what follows from them.
func (m orders) Call(a *agentServer, self *banyan.Self) (banyan.Atom, error) {
	var tree *localTree
	for _, t := range a.p.trees {
		if t.t.Name() == m.Tree {
			tree = t
		}
	}
	if tree == nil {
		return "", fmt.Errorf("place: tree %q on %s: %w", m.Tree, a.p.node.Name(), ErrNotStarted)
	}
	token := a.token()
	if token.Value() < m.Agent { // it has its name, and has not heard of it
		return "", db.ErrNoQuorum
	}
	fresh, err := tree.follow(m)
	if !fresh {
		return "ok", err
	}
	for _, o := range m.List {
		c := tree.child(o.Child)
		if o.Node != a.p.node.Name() || o.Agent != token.Value() {
			continue
		}
		if c == nil { // only an older or a newer program has it
			st := planner.Status{Child: o.Child, Token: o.Token, State: planner.ChildStopped}
			if o.Run {
				st.State = planner.ChildUnknown
			}
			tree.box.put(st)
			continue
		}
		k, err := a.keeper(self, c)
		if err != nil {
			return "", err
		}
		k.order(o)
	}
	return "ok", nil
}
