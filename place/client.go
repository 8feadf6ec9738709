// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// client is a node that is no member. It asks any member for the process of a key, and then sends to that directly,
// with the same stamps as a member. Members also read for it.
//
// Members end their connections to a node that has lost its lease. A client does not learn of that, so while it is in
// use it pings all members, and disconnects from one that does not answer.
type client struct {
	node     *banyan.Node
	seeds    []banyan.Atom
	caller   caller
	watching subscriptions
	used     atomic.Int64 // when, in nanoseconds of Unix time

	mu      sync.Mutex
	members []banyan.Atom // the seeds and those that a member has named; the first is asked first
	// known has the processes that were found while the node had the connections of version.
	known   map[clientTarget]banyan.PID
	version uint64
}

type clientTarget struct {
	d     *declaration
	key   string
	shard bool // the process of the key's shard, and not its own
}

const (
	pingEvery   = 500 * time.Millisecond
	pingTimeout = 1500 * time.Millisecond
	// pingFor is how long after its last use a client keeps pinging.
	pingFor = 2 * watchPoll

	connectTime = time.Second
	// memberTime is how long a client waits for one member to find a process, before it asks the next.
	memberTime = 2 * time.Second
	// clientReadTime limits a read whose context has no deadline.
	clientReadTime = 2 * patience
)

var clients sync.Map // *banyan.Node to *client

func init() {
	banyan.RegisterCall[pingQuery]("") // these may get fields
	banyan.RegisterCall[resolveQuery]("")
	banyan.RegisterCall[pidQuery[*shard]]("%banyan_pid")
}

// clientOf returns nil unless the node is a client.
func clientOf(n *banyan.Node) *client {
	c, _ := clients.Load(n)
	found, _ := c.(*client)
	return found
}

// Dial makes the node of ctx a client of the cluster of the given members, until the node stops. It returns when one of
// them has answered.
func (internals) Dial(ctx context.Context, names []string) error {
	node, members := banyan.NodeOf(ctx), []banyan.Atom(nil)
	for _, name := range names {
		members = append(members, banyan.Atom(name))
	}
	c := &client{node: node, seeds: members, members: slices.Clone(members)}
	c.caller.id = rand.Uint64()
	rand.Shuffle(len(members), func(i, j int) { c.members[i], c.members[j] = c.members[j], c.members[i] })
	info, err := ask(ctx, c, pingQuery{}, memberTime)
	if err != nil {
		return err
	}
	c.learn(info)
	life, cancel := context.WithCancel(node.Context(context.Background()))
	c.watching.life = life
	var work sync.WaitGroup
	work.Go(func() { c.ping(life) })
	clients.Store(node, c)
	node.AtStop(func(context.Context) {
		clients.Delete(node)
		cancel()
		work.Wait()
	})
	return nil
}

type pingQuery struct{}

type memberInfo struct {
	Members  []banyan.Atom
	Upgraded bool // always true: a client of the previous release sends no stamps without it
}

func (pingQuery) Call(s *remoteServer, _ *banyan.Self) (memberInfo, error) {
	info := memberInfo{Upgraded: true}
	for m := range s.p.cluster.Members() {
		if m.Usable() {
			info.Members = append(info.Members, m.Name)
		}
	}
	return info, nil
}

func (c *client) learn(info memberInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(info.Members) > len(c.members)/2 { // else that member may be the one that is cut off
		c.members = slices.DeleteFunc(c.members, func(n banyan.Atom) bool {
			return !slices.Contains(info.Members, n) && !slices.Contains(c.seeds, n)
		})
	}
	for _, n := range info.Members {
		if !slices.Contains(c.members, n) {
			c.members = append(c.members, n)
		}
	}
}

func (c *client) ping(ctx context.Context) {
	for clock := doze.Of(c.node); clock.Sleep(ctx, pingEvery); {
		if time.Since(time.Unix(0, c.used.Load())) > pingFor {
			continue
		}
		c.mu.Lock()
		nodes := slices.Concat(c.members, c.node.Nodes())
		c.mu.Unlock()
		slices.Sort(nodes)
		var pings sync.WaitGroup
		for _, n := range slices.Compact(nodes) {
			pings.Go(func() {
				if c.connect(ctx, n) != nil { // ahead of a failure, which may also take the port mapper
					return
				}
				began := time.Now()
				info, err := banyan.Call(ctx, At(n).at, pingQuery{}, banyan.Timeout(pingTimeout))
				if err == nil {
					c.learn(info)
				} else if errors.Is(err, banyan.ErrTimeout) && time.Since(began) < 2*pingTimeout { // else this process was paused
					c.node.Disconnect(n)
				}
			})
		}
		pings.Wait()
	}
}

// ask sends a query to one member after another, until one answers or ctx is done. Each gets the given time.
func ask[Q banyan.Query[S, R], S, R any](ctx context.Context, c *client, m Q, each time.Duration) (r R, err error) {
	c.used.Store(time.Now().UnixNano())
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(each, clientReadTime))
		defer cancel()
	}
	var last error
	for failures, undeclared := 1, 0; ; failures++ {
		c.mu.Lock()
		member, members := c.members[0], len(c.members)
		c.mu.Unlock()
		err = c.connect(ctx, member)
		if err == nil {
			r, err = banyan.Call(ctx, banyan.At[S](serverName, member), m, banyan.Timeout(each))
			if errors.Is(err, ErrNotStarted) || errors.Is(err, banyan.ErrNotUnderstood) { // another build may know it
				undeclared++
				if undeclared >= members {
					return r, err
				}
			} else if err == nil || !isUnavailable(err) && !errors.Is(err, banyan.ErrDied) {
				return r, err
			}
		}
		select {
		case <-c.node.Done():
			return r, fmt.Errorf("the client is closed: %w", banyan.ErrNodeStopped)
		default:
		}
		if last == nil || ctx.Err() == nil {
			last = fmt.Errorf("%s: %s", member, guard.ErrorText(err))
		}
		c.skip(member)
		if ctx.Err() != nil || failures%members == 0 && !backoff.Sleep(ctx, backoff.Nth(failures/members-1, 4*firstPause, pace.ScanRetry)) {
			return r, fmt.Errorf("no member of the cluster has answered (%w): %w: %w", last, banyan.ErrNotDelivered, timeoutOf(ctx))
		}
	}
}

func timeoutOf(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return banyan.ErrTimeout
	}
	return ctx.Err()
}

func (c *client) connect(ctx context.Context, node banyan.Atom) error {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	return c.node.Connect(ctx, node)
}

// skip puts a member last.
func (c *client) skip(member banyan.Atom) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.members, member); i >= 0 {
		c.members = append(slices.Delete(c.members, i, i+1), member)
	}
}

// tryFromClient is Try of an entity, or with an empty key of a singleton.
func tryFromClient[S any](ctx context.Context, c *client, to clientTarget, a banyan.Attempt) (banyan.Trial[S], error) {
	c.used.Store(time.Now().UnixNano())
	if pid, ok := c.recall(to); ok && len(a.Tried) == 0 && !a.Cast { // nobody reports that a cast found no process
		return trialOf[S](c.node, pid)
	}
	w := search{try: a, before: pauses(len(a.Tried))}
	defer w.end()
	ctx = w.bound(ctx)
	m := resolveQuery{Name: to.d.name, Key: to.key, Stamped: to.d.inRows(), Shard: to.shard}
	why := ErrNowhere
	for tries := len(a.Tried); ; tries++ {
		if tries > 0 && !backoff.Sleep(ctx, pause(tries)) {
			return nil, turn.Verdict{Err: fmt.Errorf("place: %s: %w: %w", receiverName(m.Name, m.Key), why, timeoutOf(ctx))}
		}
		pid, err := ask(ctx, c, m, memberTime)
		if err != nil {
			return nil, turn.Verdict{Err: fmt.Errorf("place: %s: %w: %w", receiverName(m.Name, m.Key), banyan.ErrNotDelivered, err)}
		}
		err = c.connect(ctx, pid.Node)
		if err == nil {
			c.remember(to, pid)
			return trialOf[S](c.node, pid)
		}
		why = unavailableError("its node cannot be reached: " + guard.ErrorText(err))
	}
}

func (c *client) recall(to clientTarget) (banyan.PID, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pid, ok := c.known[to]
	return pid, ok && c.version == hooks.NodesVersion(c.node)
}

func (c *client) remember(to clientTarget, pid banyan.PID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if version := hooks.NodesVersion(c.node); c.known == nil || c.version != version || len(c.known) >= maxKnown {
		c.known, c.version = map[clientTarget]banyan.PID{}, version
	}
	c.known[to] = pid
}

// resolveQuery asks a member for the process of an entity, which it starts, or with an empty key of a singleton.
type resolveQuery struct {
	Name, Key string
	Stamped   bool // the client may resend calls
	Shard     bool // it asks for the key's shard instead
}

func (m resolveQuery) Call(s *remoteServer, self *banyan.Self) (banyan.PID, error) {
	var d *declaration
	if k := s.p.kindNamed(m.Name); k != nil && m.Key != "" {
		d = k.d
	}
	for single := range s.p.slots {
		if single.name == m.Name && single.resolve != nil && m.Key == "" && !m.Shard {
			d = single
		}
	}
	switch {
	case d == nil:
		return banyan.PID{}, s.p.unknownKind(m.Name)
	case m.Stamped && !d.inRows():
		return banyan.PID{}, fmt.Errorf("%w: the client declares it as saved in the database, and %s does not: use the same declaration",
			errors.ErrUnsupported, s.p.node.Name())
	}
	resolve := d.resolve
	if m.Shard {
		resolve = func(ctx context.Context, key string) (banyan.PID, error) {
			return banyan.Call(ctx, s.p.kinds[s.p.kindNamed(m.Name)].shardOf(key), pidQuery[*shard]{})
		}
	}
	answerAside(self, func(ctx context.Context) (banyan.PID, error) {
		pid, err := resolve(ctx, m.Key)
		return pid, unavailable(err)
	})
	return banyan.PID{}, nil
}

// clientShard is the shard of a key as a client's destination. A member that forwarded a deletion could stall, and
// deliver it after the client has repeated it.
type clientShard struct {
	c  *client
	to clientTarget
}

func (s clientShard) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[*shard], error) {
	return tryFromClient[*shard](ctx, s.c, s.to, a)
}

func (s clientShard) Resolve(ctx context.Context) (banyan.Ref[*shard], error) {
	return refOf(s.Try(ctx, banyan.Attempt{}))
}

// clientKind is the reader of a client.
type clientKind struct {
	*client
	d *declaration
}

func (k clientKind) peek(ctx context.Context, key string) (storedState, error) {
	return ask(ctx, k.client, peekQuery{k.d.name, key}, patience)
}

func (k clientKind) list(ctx context.Context, q store.Query) (store.Page, error) {
	return ask(ctx, k.client, ops.ListQuery{Kind: k.d.name, Query: q}, patience)
}

func (k clientKind) count(ctx context.Context) (int, error) {
	m := newCountQuery(ctx, k.d.name)
	return ask(ctx, k.client, m, m.Within)
}

func (k clientKind) decode(ctx context.Context, stored storedState) (decodedState, error) {
	return decodeState(ctx, k.d, nil, stored)
}

func (k clientKind) holder(ctx context.Context, key string) (banyan.Atom, error) {
	node, err := ask(ctx, k.client, holderQuery{k.d.name, key}, memberTime)
	if err == nil {
		err = k.connect(ctx, node)
	}
	return node, err
}

func (k clientKind) declaration() *declaration { return k.d }

func (k clientKind) subscriptions() *subscriptions { return &k.watching }
