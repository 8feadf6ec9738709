// SPDX-License-Identifier: Apache-2.0

package pubsub

// Phoenix.PubSub has no subscriptions on the wire: every node receives every message. Each node has a pool of processes
// that are members of the pg groups Name.Adapter, Name.Adapter_2 and so on, and are registered under those names. A
// sender picks one group, and sends {forward_to_local, Topic, Message, Dispatcher} to its members.
//
// Here one bridge for each PubSub joins every such group that it sees. Between Go nodes messages go through the
// brokers.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/pg"
)

const (
	phoenixScope      pg.Scope = "Elixir.Phoenix.PubSub"
	phoenixDispatcher etf.Atom = "Elixir.Phoenix.PubSub"
	forwardToLocal    etf.Atom = "forward_to_local"

	maxPoolSize    = 1024
	maxPhoenixName = 200 // the names of its groups are atoms
)

// NewPhoenixTopics declares the topics of a Phoenix.PubSub, by its name in Elixir, such as "MyApp.PubSub". They reach
// the subscribers on all connected Go and Elixir nodes, with any pool_size. Several declarations may share a name, for
// topics with different types of messages. See docs/erlang.md.
//
// It panics if the name is empty or longer than 200 bytes, or if T cannot be encoded.
func NewPhoenixTopics[T any](name string) *Topics[T] {
	name = strings.TrimPrefix(name, "Elixir.")
	if name == "" || len(name) > maxPhoenixName {
		panic(fmt.Sprintf("pubsub: NewPhoenixTopics(%q): the name must have 1 to %d bytes", name, maxPhoenixName))
	}
	declare[T]("NewPhoenixTopics", name)
	return &Topics[T]{name: "Elixir." + name, phoenix: true}
}

type bridge struct {
	broker  *broker
	family  string
	started pace.Latch
	sender  banyan.Ref[*bridgeSender] // valid once started
	err     error                     // valid once started

	// Used only by the process.
	joined  map[banyan.Atom]bool
	watched map[banyan.PID]bool // see phoenix_partition.go
	away    map[banyan.Atom]bool
}

// bridgeSender publishes for a bridge. It is a process of its own, so that the bridge keeps receiving while a send
// waits for a full connection.
type bridgeSender struct {
	bridge  *bridge
	stalled map[banyan.Atom]bool // nodes that are not waited for, because their connection stayed full
}

// bridgeFor returns the bridge of a family, which it starts if necessary.
func (b *broker) bridgeFor(ctx context.Context, family string) (*bridge, error) {
	v, ok := b.bridges.Load(family)
	if !ok {
		v, ok = b.bridges.LoadOrStore(family, &bridge{
			broker: b, family: family, watched: map[banyan.PID]bool{}, away: map[banyan.Atom]bool{},
		})
	}
	br := v.(*bridge)
	if !ok {
		_, br.err = banyan.Spawn(b.node, br.start, banyan.Name(br.adapter()))
		if br.err != nil {
			b.bridges.CompareAndDelete(family, br)
		}
		br.started.Open()
	}
	if !br.started.IsOpen() {
		if err := br.started.Wait(ctx); err != nil {
			return nil, err
		}
	}
	return br, br.err
}

func (br *bridge) adapter() banyan.Atom { return banyan.Atom(br.family + ".Adapter") }

func (br *bridge) start(_ context.Context, self *banyan.Self) (*bridge, error) {
	self.Go(func(ctx context.Context) error {
		defer br.exited()
		select {
		case <-ctx.Done():
			return nil
		case <-br.broker.done:
			return banyan.ErrShutdown
		}
	})
	var err error
	br.sender, err = banyan.SpawnState(self, &bridgeSender{br, map[banyan.Atom]bool{}}, banyan.Linked())
	if err != nil {
		return nil, err
	}
	if err := br.attach(self); err != nil {
		return nil, err
	}
	// The first message must find the Elixir nodes that are connected already, and their whole pools must find this
	// node.
	for began := time.Now(); time.Since(began) < peerWait && !br.knowsAllNodes(self); {
		var never pace.Latch
		_ = never.Wait(banyan.Within(self, 5*time.Millisecond)) // a pause that gives the worker away
	}
	groups, err := phoenixScope.Groups(self)
	for _, group := range groups {
		err = errors.Join(err, br.join(self, group))
	}
	br.watchElixir(self)
	return br, err
}

// exited fails the subscriptions, which would otherwise miss Elixir's messages. The next one starts a new bridge.
func (br *bridge) exited() {
	b := br.broker
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-b.done:
	default:
		br.markGap()
	}
	b.bridges.CompareAndDelete(br.family, br)
}

// attach starts the scope, unless it runs, and joins the groups of the pool that it knows.
func (br *bridge) attach(self *banyan.Self) error {
	if _, err := pg.Start(self.Node(), phoenixScope); err != nil && !errors.Is(err, banyan.ErrNameTaken) {
		return err
	}
	scope, _ := self.Node().Whereis(banyan.Atom(phoenixScope))
	self.Monitor(scope)
	br.joined = map[banyan.Atom]bool{}
	_, groups, err := phoenixScope.MonitorAll(self)
	for _, g := range groups {
		err = errors.Join(err, br.join(self, g.Group))
	}
	return errors.Join(err, br.join(self, br.adapter()))
}

func (br *bridge) knowsAllNodes(self *banyan.Self) bool {
	return len(br.elixirMembers(self)) >= len(self.Node().Nodes())-len(self.Node().BanyanNodes())
}

// elixirMembers returns one process of each connected node that runs the PubSub and is not a Go node. Every pool has
// the first group, and one receiver keeps the order of the messages.
func (br *bridge) elixirMembers(self *banyan.Self) []banyan.PID {
	members, _ := phoenixScope.Members(self, br.adapter()) // none while the scope restarts
	goNodes := self.Node().BanyanNodes()
	return slices.DeleteFunc(members, func(pid banyan.PID) bool {
		return pid.Node == self.Node().Name() || slices.Contains(goNodes, pid.Node)
	})
}

// join joins a group if it belongs to the pool of this PubSub.
func (br *bridge) join(self *banyan.Self, group any) error {
	name, _ := group.(banyan.Atom)
	if name != br.adapter() {
		suffix, ok := strings.CutPrefix(string(name), string(br.adapter())+"_")
		if n, err := strconv.Atoi(suffix); !ok || err != nil || n < 2 || n > maxPoolSize {
			return nil
		}
	}
	if br.joined[name] {
		return nil
	}
	_ = self.Node().Register(name, self.PID()) // for direct_broadcast; it may have the name already
	err := phoenixScope.Join(self, name, self.PID())
	br.joined[name] = err == nil
	return err
}

// Info takes broadcasts, and the events of the scope.
func (br *bridge) Info(self *banyan.Self, m any) (err error) {
	switch m := m.(type) {
	case etf.Tuple:
		if len(m) == 4 && etf.Equal(m[0], forwardToLocal) {
			topic, _ := m[1].([]byte)
			br.receive(key{br.family, string(topic)}, m[2])
		}
	case pg.Event:
		err = br.join(self, m.Group)
		br.watchElixir(self)
	case banyan.Down:
		if br.watched[m.PID] {
			br.elixirDown(self, m)
		} else {
			br.scopeDown(self)
			err = br.attach(self)
		}
		br.watchElixir(self)
	case elixirGap:
		br.reportGap(m)
	}
	if err != nil && !errors.Is(err, banyan.ErrNodeStopped) {
		logqueue.Of(self.Node()).Warn("cannot join a Phoenix.PubSub group", "error", err)
	}
	return nil
}

func (br *bridge) receive(k key, message any) {
	b := br.broker
	b.mu.Lock()
	t := b.topics[k]
	b.mu.Unlock()
	if t == nil {
		return
	}
	data, err := encode("message", message, maxMessage)
	if err != nil {
		data = nil // a gap, which subscribers are told of
		logqueue.Of(b.node).Warn("Phoenix.PubSub message dropped", "topic", k.Topic, "error", err)
	}
	t.append(payload{data: data, foreign: true})
}

// broadcast is a published message on its way to Go and Elixir nodes.
type broadcast message

// Cast implements banyan.Note.
func (m broadcast) Cast(s *bridgeSender, self *banyan.Self) error {
	_ = message(m).Cast(s.bridge.broker, nil) // it only takes the broker's mutex
	members := s.bridge.elixirMembers(self)
	if len(members) == 0 {
		return nil
	}
	term, _, err := etf.DecodeTerm(m.Data, etf.DefaultLimits())
	if err != nil {
		logqueue.Of(self.Node()).Warn("Phoenix.PubSub message dropped", "topic", m.Key.Topic, "error", err)
		return nil
	}
	for _, pid := range members {
		ctx := banyan.Within(self, peerWait)
		if s.stalled[pid.Node] {
			ctx = banyan.NoWait(self)
		}
		err := banyan.Send(banyan.NoConnect(ctx), pid, etf.Tuple{forwardToLocal, m.Key.Topic, term, phoenixDispatcher})
		switch {
		case err == nil || errors.Is(err, banyan.ErrNoConnection):
			delete(s.stalled, pid.Node)
		case !s.stalled[pid.Node]:
			s.stalled[pid.Node] = true
			logqueue.Of(self.Node()).Warn("Phoenix.PubSub node is not reading, dropping its messages", "peer", string(pid.Node), "error", err)
		}
	}
	return nil
}

// drained is answered when the sender has handled all earlier casts.
type drained struct{}

// Call implements banyan.Query.
func (drained) Call(*bridgeSender, *banyan.Self) (struct{}, error) { return struct{}{}, nil }

// Inspect implements banyan.Inspector.
func (br *bridge) Inspect() any { return map[string]int{"groups": len(br.joined)} }
