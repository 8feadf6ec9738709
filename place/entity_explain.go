// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func init() {
	banyan.RegisterType[entityState]()
	banyan.RegisterCall[lookEntity]("") // likewise
}

// describeEntity returns the location and status of an entity.
func (p *Placer) describeEntity(ctx context.Context, kind, key string) (ops.EntityInfo, error) {
	if k := p.kindNamed(kind); k != nil {
		return k.describe(p.node.Context(ctx), key)
	}
	return ops.EntityInfo{}, p.unknownKind(kind)
}

func checkKey(kind, key string) error {
	if key == "" || len(key) > maxKey || !utf8.ValidString(key) {
		return fmt.Errorf("place: %s: %w %.210q: use 1 to %d bytes of UTF-8", kind, ErrInvalidEntityKey, key, maxKey)
	}
	return nil
}

// describeTime is how long a shard has to say how an entity is: one that is being moved does not answer.
const describeTime = time.Second

func (k *entityKind) describe(ctx context.Context, key string) (ops.EntityInfo, error) {
	i := ops.EntityInfo{Kind: k.d.name, Key: key, Shard: k.ShardOf(key)}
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

// explanationOf is the same for who asks about placed processes of any sort.
func explanationOf(i ops.EntityInfo) Explanation {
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

func (s *remoteServer) Entity(self *banyan.Self, kind, key string) (ops.EntityInfo, error) {
	later := banyan.Defer[ops.EntityInfo](self)
	s.p.work.Go(func() {
		ctx, cancel := context.WithTimeout(s.p.node.Context(s.p.life), patience)
		defer cancel()
		i, err := s.p.describeEntity(ctx, kind, key)
		if err != nil {
			_ = later.Fail(err) // nobody may wait any more
			return
		}
		_ = later.Reply(i) // likewise
	})
	return ops.EntityInfo{}, nil
}
