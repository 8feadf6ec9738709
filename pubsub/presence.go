// SPDX-License-Identifier: Apache-2.0

package pubsub

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clone"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// Presence is a family of topics whose members have metadata of type M. It is independent of a [Topics] of the same
// name. It holds no state: one value serves all nodes of a program, and may be used concurrently.
type Presence[M any] struct{ name string }

// NewPresence declares a family of topics with members. The rules and panics are those of [NewTopics]. Use struct{}
// for M if members need no metadata.
func NewPresence[M any](name string) *Presence[M] {
	declare[M]("NewPresence", name)
	return &Presence[M]{name}
}

// Member is a participant in a topic. Each call of [Presence.Join] adds one.
type Member[M any] struct {
	// ID is what was passed to Join. It is not unique: a user with two browser tabs is two members.
	ID string
	// Node is where the member joined.
	Node banyan.Atom
	// Meta is a copy of the metadata.
	Meta M
}

// Join adds a member to a topic until ctx is done or leave is called. It does not block: this node lists the member
// at once, and other nodes shortly afterwards. The caller may modify meta afterwards. leave may be called from any
// goroutine, more than once.
//
// In a handler, pass self.Context() to join for the lifetime of the process. Join is not part of a transaction.
// To change the metadata, join again and then leave the old member.
//
// It returns [ErrLimit], an encoding error, [banyan.ErrNoNode], [banyan.ErrNodeStopped] or the error of ctx.
func (f *Presence[M]) Join(ctx context.Context, topic, id string, meta M) (leave func(), err error) {
	e := &entry{Key: key{f.name, topic}, Member: id}
	b, err := brokerFor(ctx, e.Key)
	err = cmp.Or(err, ctx.Err(), checkSize("the member ID", len(id), maxName))
	if err == nil {
		err = encodeMeta(e, meta)
	}
	if err == nil {
		err = b.join(e)
	}
	if err != nil {
		return nil, e.Key.wrap("join", err)
	}
	stop := context.AfterFunc(ctx, func() { b.leave(e) })
	return func() {
		stop()
		b.leave(e)
	}, nil
}

// List returns the members of a topic on all connected nodes, as [Snapshot.Members] does. It reads this node's
// replica. Just after this node's first use of the package, or a new connection, it waits up to one second for the
// members of the other nodes.
//
// It returns [ErrLimit], [banyan.ErrNoNode], [banyan.ErrNodeStopped], the error of ctx, or that of Snapshot.Members.
func (f *Presence[M]) List(ctx context.Context, topic string) ([]Member[M], error) {
	k := key{f.name, topic}
	b, r, err := watch(ctx, k)
	if err != nil {
		return nil, k.wrap("list", err)
	}
	defer b.unwatch(k, r)
	v, _ := b.current(k, r)
	return Snapshot[M]{v}.Members()
}

// Watch yields the current members of a topic, and then a new snapshot after each change. A slow reader skips to the
// newest snapshot, and is never an error. The first snapshot may wait as [Presence.List] does.
//
// The loop finishes without an error when ctx is done. Otherwise its last value is an error: [ErrLimit],
// [banyan.ErrNoNode] or [banyan.ErrNodeStopped].
func (f *Presence[M]) Watch(ctx context.Context, topic string) iter.Seq2[Snapshot[M], error] {
	return func(yield func(Snapshot[M], error) bool) {
		k := key{f.name, topic}
		b, r, err := watch(ctx, k)
		if err == nil {
			defer b.unwatch(k, r)
		}
		for err == nil && ctx.Err() == nil {
			v, changed := b.current(k, r)
			if !yield(Snapshot[M]{v}, nil) {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			case <-b.done:
				err = b.exitError()
			}
		}
		if ctx.Err() == nil {
			yield(Snapshot[M]{}, k.wrap("watch", err))
		}
	}
}

// Snapshot holds the members of a topic at one moment. It is immutable, and all watchers on a node share its storage.
// The zero value has no members.
type Snapshot[M any] struct{ view *view }

// Len returns the number of members, in constant time.
func (s Snapshot[M]) Len() int {
	if s.view == nil {
		return 0
	}
	return s.view.log.len()
}

// Members returns a copy of the members that the caller owns, sorted by ID, then by node, then oldest first.
//
// If metadata cannot be decoded as an M, because another build declares a different type, that member has the zero
// Meta. Members then returns the complete list together with the first such error.
func (s Snapshot[M]) Members() ([]Member[M], error) {
	if s.Len() == 0 {
		return nil, nil
	}
	v := s.view
	v.sorted.Do(func() {
		v.members = v.log.present()
		coldsort.Sort(v.members, func(a, b member) int {
			return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.node, b.node), cmp.Compare(a.ID, b.ID))
		})
	})
	var first error
	plan := clone.OfDecoded(reflect.TypeFor[M]())
	list := make([]Member[M], len(v.members))
	for i, m := range v.members {
		meta, err := decodeShared[M](v.node, payload{data: m.Meta, exact: m.Exact}, m.decoded, plan)
		if err != nil && first == nil {
			first = v.key.wrap("list", fmt.Errorf("metadata of member %q on %s: %w", m.Member, m.node, err))
		}
		list[i] = Member[M]{m.Member, m.node, meta}
	}
	return list, first
}

type member struct {
	*entry
	node    banyan.Atom
	decoded *atomic.Value // see decodeShared
}

// memberLog records joins and leaves. Both slices are append-only, so a copy of the struct is an immutable snapshot.
type memberLog struct {
	joined []member
	left   []int // positions in joined
}

func (l memberLog) len() int { return len(l.joined) - len(l.left) }

// present returns a new slice of the members that have not left.
func (l memberLog) present() []member {
	gone := make([]bool, len(l.joined))
	for _, i := range l.left {
		gone[i] = true
	}
	members := make([]member, 0, l.len())
	for i, m := range l.joined {
		if !gone[i] {
			members = append(members, m)
		}
	}
	return members
}

// view is the storage of a Snapshot.
type view struct {
	node    *banyan.Node
	key     key
	log     memberLog
	sorted  sync.Once
	members []member // set by sorted, so that a watcher that only counts copies nothing
}

// roster is the members of one topic on all nodes. broker.mu guards it.
type roster struct {
	log      memberLog
	index    map[*entry]int // into log.joined
	view     *view          // nil after a change, until a reader needs it
	watchers int
	changed  signal
}

// watch returns the roster of a topic once the peers have sent their members. The caller must call unwatch.
func watch(ctx context.Context, k key) (*broker, *roster, error) {
	b, err := brokerFor(ctx, k)
	if err == nil {
		err = b.await(ctx, func(p *peer) bool { return !p.synced })
	}
	if err != nil {
		return nil, nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.rosterOf(k)
	r.watchers++
	return b, r, nil
}

func (b *broker) unwatch(k key, r *roster) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r.watchers--
	b.releaseRoster(k, r)
}

// current returns the members, and a channel that is closed when they change.
func (b *broker) current(k key, r *roster) (*view, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.view == nil {
		r.view = &view{node: b.node, key: k, log: r.log}
	}
	return r.view, r.changed.wait()
}

func (b *broker) join(e *entry) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.joined >= maxMembers {
		return fmt.Errorf("%w: this node has %d members", ErrLimit, maxMembers)
	}
	b.joined++
	b.counts.Members.Add(1)
	b.announce(e)
	b.addMember(b.node.Name(), e)
	return nil
}

func (b *broker) leave(e *entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.local[e.ID] != nil {
		b.joined--
		b.counts.Members.Add(-1)
		b.withdraw(e)
		b.removeMember(e)
	}
}

// rosterOf runs with mu held, as do the functions below.
func (b *broker) rosterOf(k key) *roster {
	r := b.rosters[k]
	if r == nil {
		r = &roster{index: map[*entry]int{}}
		b.rosters[k] = r
	}
	return r
}

func (b *broker) releaseRoster(k key, r *roster) {
	if r.log.len() == 0 && r.watchers == 0 {
		delete(b.rosters, k)
	}
}

func (b *broker) addMember(node banyan.Atom, e *entry) {
	r := b.rosterOf(e.Key)
	r.index[e] = len(r.log.joined)
	r.log.joined = append(r.log.joined, member{e, node, new(atomic.Value)})
	r.view = nil
	r.changed.notify()
}

func (b *broker) removeMember(e *entry) {
	r := b.rosters[e.Key]
	r.log.left = append(r.log.left, r.index[e])
	delete(r.index, e)
	if len(r.log.left) > r.log.len()/4 { // the log keeps the metadata of former members in memory
		r.log = memberLog{joined: r.log.present()}
		for i, m := range r.log.joined {
			r.index[m.entry] = i
		}
	}
	r.view = nil
	r.changed.notify()
	b.releaseRoster(e.Key, r)
}
