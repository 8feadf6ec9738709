// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
)

func init() {
	banyan.RegisterType[EntityInfo]()
	banyan.RegisterType[entityState]()
	banyan.RegisterCall[entityQuery]("") // it may get fields
	banyan.RegisterCall[lookEntity]("")  // likewise
}

// EntityInfo describes the location and status of an entity. It is returned by [Remote.Entity].
type EntityInfo struct {
	// Kind and Key identify the entity.
	Kind, Key string
	// Shard is the number of the entity's shard.
	Shard int
	// Node is the node that holds the shard. It is empty if no node does.
	Node banyan.Atom
	// Token is the fencing token of the shard, which its entities share.
	Token uint64
	// State describes the entity's status, for display.
	State string
	// PID is the entity's process. It is zero if the entity is not running.
	PID banyan.PID
	// Started is when the process started. It is zero if the entity is not running.
	Started time.Time
	// Messages is the number of messages that the process has received.
	Messages uint64
	// Queue is the number of messages waiting in its mailbox.
	Queue int
	// Remind is when the next reminder is due. It is zero if there is none, or if the time is unknown.
	Remind time.Time
	// Nodes ranks the nodes as candidates for the shard.
	Nodes []Candidate

	// LastError is the reason why the entity last crashed or failed to start on Node. It is empty if none is
	// recorded.
	LastError string
	// LastErrorAt is when LastError occurred.
	LastErrorAt time.Time
}

// describeEntity returns the location and status of an entity. See [Remote.Entity].
func (p *Placer) describeEntity(ctx context.Context, kind, key string) (EntityInfo, error) {
	if k := p.kindNamed(kind); k != nil {
		return k.describe(p.node.Context(ctx), key)
	}
	return EntityInfo{}, p.unknownKind(kind)
}

func checkKey(kind, key string) error {
	if key == "" || len(key) > maxKey || !utf8.ValidString(key) {
		return fmt.Errorf("place: %s: %w %.210q: use 1 to %d bytes of UTF-8", kind, ErrInvalidEntityKey, key, maxKey)
	}
	return nil
}

// describeTime is how long a shard has to say how an entity is: one that is being moved does not answer.
const describeTime = time.Second

func (k *entityKind) describe(ctx context.Context, key string) (EntityInfo, error) {
	i := EntityInfo{Kind: k.d.name, Key: key, Shard: k.ShardOf(key)}
	if err := checkKey(k.d.name, key); err != nil {
		return i, err
	}
	shard, err := k.shardOn(ctx, key)
	if err != nil {
		return i, err
	}
	i.Shard = shard.now().part.Number
	e, err := k.shards.Explain(ctx, shard.now().id)
	if err != nil {
		return i, err
	}
	i.Node, i.Token, i.Nodes = e.Node, e.Token, e.Nodes
	if i.Node == "" {
		i.State = "its shard is not running on any node: " + e.State
		return i, nil
	}
	look, cancel := context.WithTimeout(ctx, describeTime)
	defer cancel()
	s, err := banyan.Call(look, shard, lookEntity{key})
	if err != nil {
		i.State = "its shard did not answer: " + e.State
		return i, nil
	}
	i.State = s.State
	i.PID = s.PID
	i.Started = micro(s.Started)
	i.Messages = s.Messages
	i.Queue = s.Queue
	i.Remind, i.LastError, i.LastErrorAt = micro(s.Remind), s.LastError, micro(s.LastErrorAt)
	return i, nil
}

// micro is a time from microseconds of Unix time; 0 is none.
func micro(t int64) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMicro(t)
}

func microOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// explanation is the same for who asks about placed processes of any sort.
func (i EntityInfo) explanation() Explanation {
	state := fmt.Sprintf("%s, in shard %d", i.State, i.Shard)
	if !i.Started.IsZero() {
		state += fmt.Sprintf("; %d messages since %s", i.Messages, i.Started.UTC().Format(time.RFC3339))
	}
	if !i.Remind.IsZero() {
		state += "; it is reminded at " + i.Remind.UTC().Format(time.RFC3339)
	}
	return Explanation{Name: i.Kind + "/" + i.Key, Node: i.Node, Token: i.Token, State: state, Nodes: i.Nodes}
}

// kindOf gives the kind of entities whose shards a tree has, if child is no shard but a key.
func (p *Placer) kindOf(t *Supervisor, child string) *entityKind {
	if child == "" || child == "shard" || p.trees[t].child(child) != nil {
		return nil
	}
	return p.kindWith(t)
}

// kindNamed returns nil if this node has not declared the kind.
func (p *Placer) kindNamed(name string) *entityKind {
	for k := range p.kinds {
		if k.d.name == name {
			return k
		}
	}
	return nil
}

func (p *Placer) unknownKind(name string) error {
	var known []string
	for k := range p.kinds {
		known = append(known, k.d.name)
	}
	slices.Sort(known)
	return unknownKindError(fmt.Sprintf("place: unknown kind %q: %s declares %q", name, p.node.Name(), known))
}

// unknownKindError is an ErrNotStarted without its advice, which would mislead after a typo.
type unknownKindError string

func (e unknownKindError) Error() string { return string(e) }
func (unknownKindError) Unwrap() error   { return ErrNotStarted }

// kindWith gives the kind of entities whose shards a tree has; nil: it has others.
func (p *Placer) kindWith(t *Supervisor) *entityKind {
	for k := range p.kinds {
		if k.shards == t {
			return k
		}
	}
	return nil
}

// lookEntity asks a shard how an entity is. It wakes nobody.
type lookEntity struct{ Key string }

// Idempotent: it only looks.
func (lookEntity) Idempotent() bool { return true }

type entityState struct {
	State           string
	PID             banyan.PID
	Started, Remind int64 // microseconds of Unix time; 0: none
	Messages        uint64
	Queue           int
	LastError       string
	LastErrorAt     int64
}

// Call looks.
func (m lookEntity) Call(s *shard, self *banyan.Self) (r entityState, _ error) {
	r.State = "it sleeps"
	r.LastError, r.LastErrorAt = s.local.errors.of(m.Key)
	switch e := s.entities[m.Key]; {
	case e == nil:
	case e.a == nil && e.todo().err != nil:
		r.State = "it does not start: " + e.todo().err.Error()
	case e.a == nil:
	case !e.ready:
		r.State = "it is being started"
	default:
		r.State = "it is stopping because it is idle"
		if phase, pid := e.a.status(); phase == running {
			r.State, r.PID = "it is awake", pid
			if i, ok := s.p.node.Info(pid); ok {
				r.Started, r.Messages, r.Queue = microOf(i.Started), i.In, i.Queue
			}
		}
	}
	if s.tenure.store != nil {
		answerAside(self, func(ctx context.Context) (entityState, error) {
			r := r
			r.Remind, _ = s.tenure.store.FirstReminder(ctx, m.Key) // 0 also means that it is not known
			return r, nil
		})
	}
	return r, nil
}

// Entity returns the location and status of an entity, and the reasons for the placement of its shard. It does not
// start the entity. The node of r must declare the kind.
func (r Remote) Entity(ctx context.Context, kind, key string) (EntityInfo, error) {
	i, err := banyan.Call(ctx, r.at, entityQuery{kind, key})
	return i, notStarted(err)
}

type entityQuery struct{ Kind, Key string }

// Idempotent: it only looks.
func (entityQuery) Idempotent() bool { return true }

// Call answers when the shard has.
func (m entityQuery) Call(s *remoteServer, self *banyan.Self) (EntityInfo, error) {
	later := banyan.Defer[EntityInfo](self)
	s.p.work.Go(func() {
		ctx, cancel := context.WithTimeout(s.p.node.Context(s.p.life), patience)
		defer cancel()
		i, err := s.p.describeEntity(ctx, m.Kind, m.Key)
		if err != nil {
			_ = later.Fail(err) // nobody may wait any more
			return
		}
		_ = later.Reply(i) // likewise
	})
	return EntityInfo{}, nil
}
