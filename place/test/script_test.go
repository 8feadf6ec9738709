// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// purse is a state whose handlers the tests write inline. A message carries the number of its script.
type purse struct {
	Cents int
	Tags  map[string]int
	Log   []string
	Owner *purseOwner

	onTerminate script
}

type purseOwner struct {
	Name  string
	Since time.Time
}

func newPurse(context.Context, *banyan.Self) (*purse, error) {
	return &purse{Tags: map[string]int{}}, nil
}

func (p *purse) Terminate(self *banyan.Self, _ error) {
	if p.onTerminate != nil {
		_ = p.onTerminate(p, self) // Terminate has no result
	}
}

type script func(p *purse, self *banyan.Self) error

var (
	scripts     sync.Map // int64 to script
	scriptCount atomic.Int64
)

// scripted runs a script as a call, a cast or a reminder. A call returns the state.
type scripted struct {
	ID             int64
	Reads, Repeats bool
}

func do(f script) scripted {
	id := scriptCount.Add(1)
	scripts.Store(id, f)
	return scripted{ID: id}
}

func (m scripted) ReadOnly() bool   { return m.Reads }
func (m scripted) Idempotent() bool { return m.Repeats }

func (m scripted) Cast(p *purse, self *banyan.Self) error {
	if f, ok := scripts.Load(m.ID); ok {
		return f.(script)(p, self)
	}
	return nil
}

func (m scripted) Call(p *purse, self *banyan.Self) (purseView, error) {
	err := m.Cast(p, self)
	return purseView{p.Cents, p.Tags, p.Log, p.Owner, self.Node().Name(), place.Token(self).Value()}, err
}

type purseView struct {
	Cents int
	Tags  map[string]int
	Log   []string
	Owner *purseOwner
	Node  banyan.Atom
	Token uint64
}

var peek = scripted{Reads: true, Repeats: true}

func addCents(n int) scripted {
	return do(func(p *purse, _ *banyan.Self) error {
		p.Cents += n
		return nil
	})
}

func logLine(line string) scripted {
	return do(func(p *purse, _ *banyan.Self) error {
		p.Log = append(p.Log, line)
		return nil
	})
}

func init() {
	banyan.RegisterCall[scripted]("scripted")
	place.RegisterReminder[scripted]("scripted")
	banyan.RegisterType[purseView]("purse view")
	banyan.RegisterType[purseOwner]("#{}")
}

func (s *shop) try(to banyan.Dest[*purse], m scripted) (purseView, error) {
	return banyan.Call(s.ctx(s.names[0]), to, m, banyan.Timeout(time.Minute))
}

func (s *shop) must(to banyan.Dest[*purse], m scripted) purseView {
	s.t.Helper()
	v, err := s.try(to, m)
	if err != nil {
		s.t.Fatal(err)
	}
	return v
}

type pursed struct {
	purseView
	err error
}

// begin starts a call, and gives it time to arrive.
func (s *shop) begin(to banyan.Dest[*purse], m scripted) <-chan pursed {
	result := make(chan pursed, 1)
	go func() {
		v, err := s.try(to, m)
		result <- pursed{v, err}
	}()
	pass(20 * time.Millisecond)
	return result
}

// placedPurse is a purse as a singleton, a child of a tree or an entity.
type placedPurse struct {
	place.Placed
	dest banyan.Dest[*purse]
	name string // for a move
}

// moveAway moves the purse to the node after the given one.
func (p placedPurse) moveAway(s *shop, from banyan.Atom) error {
	ctx, cancel := context.WithTimeout(s.ctx(s.names[0]), time.Minute)
	defer cancel()
	return friend.Of[place.Placer]().Move(ctx, s.node(s.names[0]).Placer, p.name, other(from))
}

// eachSort runs f as a subtest for each sort of placed process.
func eachSort(t *testing.T, f func(t *testing.T, declare func(...place.Option) placedPurse)) {
	t.Run("singleton", func(t *testing.T) {
		f(t, func(opts ...place.Option) placedPurse {
			single := place.Singleton("purse", newPurse, opts...)
			return placedPurse{single, single, "purse"}
		})
	})
	t.Run("child", func(t *testing.T) {
		f(t, func(opts ...place.Option) placedPurse {
			tree := place.Tree("tree", supervisor.OneForOne, supervisor.Intensity(100, time.Second),
				place.Child(supervisor.Worker("purse", newPurse), opts...))
			return placedPurse{tree, place.To[*purse](tree, "purse"), "tree/purse"}
		})
	})
	t.Run("entity", func(t *testing.T) {
		f(t, func(opts ...place.Option) placedPurse {
			kind := place.Entities("purse", newPurse, append(opts, place.Shards(1))...)
			return placedPurse{kind, kind.Of("ann"), "purse/shard/0"}
		})
	})
}
