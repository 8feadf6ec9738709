// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/routehint"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// Kind is a set of entities that share a name, a constructor and the state type S, with one entity for each key.
// Declare a kind with [Entities], and address an entity with [Kind.Of]. A Kind is safe for concurrent use.
type Kind[S any] struct{ *entityKind }

// entityKind is a Kind without the type of its state. The keys are shared out over shards, which are the children of a
// tree over nodes: an entity runs where its shard is.
type entityKind struct {
	d        *declaration
	shards   *Supervisor
	leftover leftover.NewFunc
	last     atomic.Pointer[localKind] // of the last caller's node
}

// Entities declares a kind of entities: one process for each key, running somewhere in the cluster. Pass the result
// to service.Main or [Start] on every node, and send messages to [Kind.Of]:
//
//	var carts = place.Entities("cart", NewCart)
//
//	n, err := banyan.Call(ctx, carts.Of("ann"), AddItem{"tea"})
//
// An entity starts at its first message, on the node that holds its shard, and handles one message at a time. Each
// key has at most one valid holder. The name must be unique among the declarations. Saved states are stored under
// it, so it must not change.
//
// start is the constructor. It runs each time an entity starts, before any saved state is applied, and can call
// [Key] to get the entity's key. It may take 30 seconds, unless [StartTimeout] sets another limit.
//
// The state is saved, and each turn is a transaction: see [Transactional]. To keep the state only in memory, pass
// [Unsaved]. Other common options are [Idle], [ExpireAfter] and [Shards]. The options of a [Singleton] apply too,
// except [Prefer] and [Takeover].
//
// Messages may come from other nodes, so register each message type with [banyan.RegisterCall] or
// [banyan.RegisterCast] when the program starts. A node logs a warning for a message that could not be sent between
// nodes, even if it is the only node.
//
// If a message has a method IfExists() bool that returns true, it is handled only if a state is stored for its key,
// so it cannot recreate a deleted entity. If no state is stored, a call fails with [ErrNoEntity], and a cast or a
// post, such as the [Reply] of a job, is dropped.
func Entities[S any](name string, start func(context.Context, *banyan.Self) (S, error), opts ...Option) *Kind[S] {
	d := declareSaved(name)
	d.shards, d.startTimeout = defaultShards, defaultStartTimeout
	k := &entityKind{d: d.with(opts).withConstructor(constructorOf(start)), leftover: leftover.New[S]}
	placed := declaration{name: "shard", want: d.want, copies: max(d.shards, 1), isShard: true}
	if placed.want.Spread == 0 {
		Spread(route.Node).apply(&placed)
	}
	spec := supervisor.Worker("shard", func(_ context.Context, self *banyan.Self) (*shard, error) { return newShard(self, k) },
		supervisor.Shutdown(stopTime))
	k.shards = Tree(name, supervisor.OneForOne, supervisor.Intensity(1000, time.Minute), placedSpec{spec, &placed})
	k.shards.wave = shardWave
	if d.shards < 1 || d.shards > store.Buckets {
		k.shards.err = errors.Join(k.shards.err, fmt.Errorf("entities %q: Shards(%d): use 1 to %d", name, d.shards, store.Buckets))
	}
	kind := &Kind[S]{k}
	d.deliver, d.where = delivererOf(func(key string) banyan.Dest[S] { return kind.Of(key) }), k.Where
	d.dest = func(key string) any { return kind.Of(key) }
	d.resolve = func(ctx context.Context, key string) (banyan.PID, error) {
		ref, err := kind.Of(key).Resolve(ctx)
		return ref.PID(), err
	}
	for _, x := range d.indexes {
		x.kinds = append(x.kinds, k)
	}
	for _, l := range d.logs {
		l.kinds = append(l.kinds, k)
	}
	return kind
}

// Idle stops an entity that has received no message for the given duration. It applies to [Entities]. The entity's
// Terminate method runs, and the next message starts the entity again. Timers count as messages.
//
// Without Idle an entity keeps running, unless its state is saved and the node is short of memory.
func Idle(after time.Duration) Option { return option{"Idle", func(d *declaration) { d.idle = after }} }

// Shards sets the number of shards over which the keys of a kind are distributed, from 1 to 4096. It applies to
// [Entities]. The default is 256. A shard moves between nodes as a whole, so plan for about twenty shards per node.
//
// For a saved kind the number is stored, and [Start] fails on a node that declares a different one. Use
// [Remote.Reshard] to raise the number while the service runs.
//
// Keys are hashed to shards, so a common prefix does not put entities on the same node.
func Shards(n int) Option { return option{"Shards", func(d *declaration) { d.shards = n }} }

const (
	defaultShards = 256
	maxKey        = ops.MaxEntityKey // bytes: it is part of a registered name
)

func (k *entityKind) placed() *declaration { return k.shards.placed() }

func (k *entityKind) tree() *Supervisor { return k.shards }

func (k *entityKind) kind() *entityKind { return k }

// Name returns the name that was passed to [Entities].
func (k *entityKind) Name() string { return k.d.name }

// Move moves a shard, with all of its entities, to the given node, and returns when the shard runs there. Use
// [Kind.ShardOf] to find the shard of a key. If the move leaves the nodes unbalanced, a shard is moved back within
// seconds, possibly the same one.
func (k *entityKind) Move(ctx context.Context, shard int, to banyan.Atom) error {
	s, err := k.shardOn(ctx, "")
	if err != nil {
		return err
	}
	part := store.Part{Number: shard, Of: len(s.shards)}
	for _, c := range s.current() {
		part.Of = max(part.Of, c.part.Of)
	}
	return k.shards.Move(ctx, shardID(part, len(s.shards)), to)
}

// Where returns the node that holds the shard of key, as last known to the node of ctx. If the entity is running,
// it runs on that node. Where does not start the entity. It returns [ErrNowhere] if no node holds the shard.
func (k *entityKind) Where(ctx context.Context, key string) (banyan.Atom, error) {
	if c := clientOf(banyan.NodeOf(ctx)); c != nil {
		return clientKind{c, k.d}.holder(ctx, key)
	}
	c, err := k.shardOn(ctx, key)
	if err != nil {
		return "", err
	}
	if node, ok := c.whereIs(); ok {
		return node, nil
	}
	return "", fmt.Errorf("place: %s: %w", k.entityName(key), ErrNowhere)
}

// ShardOf returns the number of the shard that key belongs to. The result may change when [Remote.Reshard] raises
// the number of shards.
func (k *entityKind) ShardOf(key string) int {
	if l := k.last.Load(); l != nil && !l.p.closing.Load() {
		return l.tree.shardOf(key).part.Number
	}
	for _, v := range placers.Range { // in a test, other nodes may still run
		if l := v.(*Placer).kinds[k]; l != nil && !l.p.closing.Load() {
			return l.tree.shardOf(key).part.Number
		}
	}
	return store.ShardOf(key, max(k.d.shards, 1))
}

// on is the part of a node in the kind.
func (k *entityKind) on(n *banyan.Node) (*localKind, error) {
	if l := k.last.Load(); l != nil && l.p.node == n && !l.p.closing.Load() {
		return l, nil
	}
	if v, ok := placers.Load(n); ok {
		if l := v.(*Placer).kinds[k]; l != nil {
			k.last.Store(l)
			return l, nil
		}
	}
	if k.d.name == runKind { // users never see that declaration
		return nil, fmt.Errorf("place: workflows on %s: %w: pass each result of workflow.Define to service.Main", n.Name(), ErrNotStarted)
	}
	return nil, fmt.Errorf("place: %q on %s: %w: pass it to service.Main", k.d.name, n.Name(), ErrNotStarted)
}

// Entity addresses the entity with one key, on whichever node it runs. Get one from [Kind.Of], and pass it to
// [banyan.Call], [banyan.Cast] or [Post]. It remains valid when the entity stops or moves, and is safe for
// concurrent use.
type Entity[S any] struct {
	//lint:ignore U1000 turn.StamperOf uses it
	stamping
	kind *entityKind
	key  string
	at   atomic.Pointer[knownEntity] // where the last caller's node has found it
}

var _ banyan.Via[int] = (*Entity[int])(nil)

// Of returns the address of the entity with the given key. It does not block, and does not start the entity.
//
// A key is 1 to 200 bytes of UTF-8. Of does not check it: a message to an invalid key fails with
// [ErrInvalidEntityKey].
func (k *Kind[S]) Of(key string) *Entity[S] {
	if l := k.last.Load(); l != nil {
		if at := l.known.slot(key).Load(); at != nil && at.key == key {
			return at.entity.(*Entity[S]) // who calls it often needs no new one
		}
	}
	return &Entity[S]{kind: k.entityKind, key: key}
}

// String returns the name of the kind and the key, as in "cart/ann".
func (e *Entity[S]) String() string { return e.kind.d.name + "/" + e.key }

// Resolve returns a reference to the entity's current process, and starts the entity if it is not running. The
// reference does not follow the entity when it stops or moves, so prefer passing e itself to [banyan.Call] or
// [banyan.Cast].
func (e *Entity[S]) Resolve(ctx context.Context) (banyan.Ref[S], error) {
	return refOf(e.try(ctx, banyan.Attempt{Cast: true}, false))
}

// Try implements [banyan.Via]. [banyan.Call] and [banyan.Cast] use it to locate or start the entity for each
// delivery attempt. Applications do not need to call it.
func (e *Entity[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	if err := awaitCasts(ctx, e.kind.d, e.key, a); err != nil {
		return nil, err
	}
	return e.try(ctx, a, true)
}

// try asks the shard, unless it may use the process that was found last.
func (e *Entity[S]) try(ctx context.Context, a banyan.Attempt, cached bool) (banyan.Trial[S], error) {
	n := banyan.NodeOf(ctx)
	if n == nil {
		return nil, banyan.ErrNoNode
	}
	l, err := e.kind.on(n)
	if err != nil {
		c := clientOf(n)
		if c == nil {
			return nil, err
		}
		if err := checkKey(e.kind.d.name, e.key); err != nil {
			return nil, err
		}
		return tryFromClient[S](ctx, c, clientTarget{d: e.kind.d, key: e.key}, a)
	}
	if recorder := routehint.From(ctx); recorder != nil {
		recorder.Record(l.shardOf(e.key).whereIs)
	}
	p := l.p
	known := &l.known
	tries := len(a.Tried)
	unknown := false
	if tries > 0 {
		if self, ok := ctx.(*banyan.Self); ok && a.Tried[tries-1] == self.PID() {
			return nil, fmt.Errorf("place: %s: %w", e.name(), banyan.ErrCallingSelf) // it will not get better
		}
		e.at.Store(nil)
		known.forget(e.key, a.Tried[tries-1])
	} else if cached {
		at := e.at.Load()
		ok := at != nil && at.by == l && !at.gone.Load()
		if !ok {
			at, ok = known.get(e.key)
			if ok {
				e.at.Store(at)
			}
			unknown = at == nil
		}
		if ok && p.reaches(at.pid.Node) && (!a.Cast || at.takesCast()) {
			return at.trial.(*trial[S]), nil
		}
	}
	if err := checkKey(e.kind.d.name, e.key); err != nil {
		return nil, err
	}
	sender, _ := hooks.Sender(ctx).(*activation)
	wake := wakeForProcess{Key: e.key, Cast: a.Cast && sender != nil, Blocked: !a.Cast && sender != nil}
	if sender != nil {
		if sender.kind == l && sender.key == e.key { // its shard would wait for the turn that asks
			switch {
			case !a.Cast:
				return nil, fmt.Errorf("place: %s: %w", e.name(), banyan.ErrCallingSelf)
			case tries > 0 && a.Tried[tries-1] == sender.self.PID():
				return nil, fmt.Errorf("place: %s: cast to itself: %w: its mailbox is full, or it has exited", e.name(), banyan.ErrNotDelivered)
			}
			return trialOf[S](n, sender.self.PID())
		}
		wake.Urgent = sender.urgent()
	}
	wake.Visit = unknown && !a.Cast && e.kind.d.saving.gated() && p.recentKeys.add(e.kind, e.key)
	if wake.Visit && sender == nil {
		if t := byName[S](ctx, l, e.key, a); t != nil {
			return t, nil
		}
		wake.Query = l.standInQuery(hooks.QueryOf(a))
	}
	shard := l.shardOf(e.key)
	w := search{at: shard, tries: tries, before: pauses(tries), try: a}
	defer w.end()
	if _, err := w.next(ctx); err != nil {
		return nil, turn.Verdict{Err: err}
	}
	pid, err := wake.send(w.bound(ctx), shard)
	if err != nil {
		if cause := p.store.Unavailable(); cause != nil {
			err = fmt.Errorf("%w: %w", err, cause)
		}
		return nil, turn.Verdict{Err: fmt.Errorf("place: %s failed to start: %w: %w", e.name(), banyan.ErrNotDelivered, err)}
	}
	if wake.Urgent && !a.Cast || wake.Visit && pid.Node == n.Name() || wake.Query != "" { // the process may have been started for this call alone
		return trialOf[S](n, pid)
	}
	ref, err := banyan.RefOf[S](n, pid)
	if err != nil {
		return nil, err
	}
	now := &knownEntity{key: e.key, by: l, entity: e, trial: &trial[S]{ref}, pid: pid, cast: a.Cast}
	before, there := known.get(e.key)
	if before != nil && before.cast {
		if before.pid != pid {
			p.settle(w.bound(ctx), before.pid.Node)
		} else {
			now.cast = true
		}
	}
	if !there || before.pid != pid || before.cast != now.cast {
		known.put(now)
	} else {
		now = before
	}
	if a.Cast {
		now.leaseCasts()
		e.at.Store(now)
	}
	return now.trial.(*trial[S]), nil
}

func trialOf[S any](n *banyan.Node, pid banyan.PID) (banyan.Trial[S], error) {
	ref, err := banyan.RefOf[S](n, pid)
	if err != nil {
		return nil, err
	}
	return &trial[S]{ref}, nil
}

// send asks the shard for the entity's process.
func (m wakeForProcess) send(ctx context.Context, to keyShard) (pid banyan.PID, err error) {
	err = banyan.ErrNotUnderstood
	if m.Urgent || m.Cast || m.Blocked || m.Visit {
		pid, err = banyan.Call(ctx, to, m)
	}
	if errors.Is(err, banyan.ErrNotUnderstood) { // as from a node with an older build
		pid, err = banyan.Call(ctx, to, wakeEntity{m.Key})
	}
	if late, ok := err.(*banyan.OpError); ok && errors.Is(err, banyan.ErrTimeout) && !errors.Is(late, ErrNowhere) {
		err = fmt.Errorf(`it is taking too long (check its constructor, and "banyan alarms"): %w`, banyan.ErrTimeout)
	}
	return pid, err
}

func (e *Entity[S]) name() string { return e.kind.entityName(e.key) }

// entityName names an entity in logs and errors.
func (k *entityKind) entityName(key string) string { return k.d.name + ":" + key }

// Key returns the key of the entity that self belongs to, or "" if the process is not an entity. Call it from a
// handler or a constructor.
func Key(self *banyan.Self) string {
	switch a := lastActivationOf(self); {
	case a == nil:
		return ""
	case a.standIn != nil:
		return a.standIn.key(self)
	case a.visiting.Load() && hooks.LastSender(self) == nil: // a stand-in could not answer that
		a.kind.absent.note("", false)
		return a.key
	default:
		return a.key
	}
}
