// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // they may get fields
	banyan.RegisterCall[findQuery]("")
	banyan.RegisterError("place.taken", ErrTaken)
	banyan.RegisterError("place.invalid_page", ErrInvalidPage)
}

// UniqueIndex is an index in which each value belongs to at most one entity of a kind. Declare one with [Unique],
// and pass it to [Entities] as an [Option].
type UniqueIndex[V cmp.Ordered] struct{ x *index }

// Unique applies to [Entities]. It declares an [Index] in which no two entities can have the same value. The
// function of returns the value for a state, or false if the state has none:
//
//	var byMail = place.Unique("mail", func(a *Account) (string, bool) { return a.Mail, a.Mail != "" })
//
// If a turn sets a value that another entity already has, the turn is rolled back after its handler returns, and
// fails with [ErrTaken]. A value becomes available again when the turn that releases it, or the deletion of its
// entity, has committed. A turn that claims a value needs one extra commit before its own. Other turns have no
// extra cost.
//
// When the index is added to an existing kind, stored entities keep their values. If several have the same value,
// an alarm is raised, and "banyan entity duplicates" lists them. A turn that claims a value fails with
// [ErrIndexIncomplete] while the index is being built, and while a node that does not declare the index holds
// shards of the kind.
//
// If you change what the function returns for a state, give the index a new name. [Start] rejects a build whose
// function disagrees with a sample of the stored states.
func Unique[S any, V cmp.Ordered](name string, of func(S) (V, bool)) *UniqueIndex[V] {
	x := Index(name, of).x
	x.id += store.UniqueMark
	x.show = func(value string) string { return fmt.Sprint(decodeOrdered[V](value)) }
	return &UniqueIndex[V]{x}
}

func (u *UniqueIndex[V]) apply(d *declaration) { u.x.addTo(d) }

func (x *index) unique() bool { return strings.HasSuffix(x.id, store.UniqueMark) }

// Find returns the key of the entity that has the value v. found is false if no entity has it. Find does not start
// the entity, and sees every turn that was acknowledged before the call. While the index is being built, it
// returns [ErrIndexIncomplete] for a value that it does not find.
func (u *UniqueIndex[V]) Find(ctx context.Context, v V) (key string, found bool, err error) {
	r, err := readerAmong(ctx, u.x.kinds)
	if err == nil && !isNaN(v) {
		key, err = r.find(ctx, store.IndexEntry{Index: u.x.id, Listed: true, Value: encodeOrdered(v)})
	}
	if err != nil {
		return "", false, fmt.Errorf("place: index %q: %w", u.x.name, err)
	}
	return key, key != "", nil
}

func (l *localKind) find(ctx context.Context, x store.IndexEntry) (string, error) {
	if len(x.Value) > store.MaxIndexValue {
		return "", nil
	}
	// A missing claim counts only if the index was complete before and after the read, under the same holders.
	index := l.kind.d.indexByID(x.Index)
	for before := l.lastCoverage(); ; {
		if key, err := l.owner(ctx, x); key != "" || err != nil {
			return key, err
		}
		after, err := l.awaitComplete(ctx, index, indexGrace)
		if err != nil {
			return "", err
		}
		if before != nil && before.check(index) == nil && maps.Equal(before.plan, after.plan) {
			return "", nil
		}
		before = after
	}
}

// owner returns an entity that has claimed a value and has it, or "".
func (l *localKind) owner(ctx context.Context, x store.IndexEntry) (string, error) {
	claim, err := l.space.Claim(ctx, x)
	if err != nil {
		return "", err
	}
	for _, o := range claim.Owners {
		if r, err := l.space.Record(ctx, o.Key); err != nil {
			return "", err
		} else if slices.Contains(r.Index, x) && !l.expired(r) {
			return o.Key, nil
		}
	}
	return "", nil
}

func (k clientKind) find(ctx context.Context, x store.IndexEntry) (string, error) {
	return ask(ctx, k.client, findQuery{k.d.name, x.Index, []byte(x.Value)}, patience)
}

type findQuery struct {
	Kind, Index string
	Value       []byte
}

func (m findQuery) Call(s *remoteServer, self *banyan.Self) (string, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (string, error) {
		if err := l.checkDeclared(m.Index); err != nil {
			return "", err
		}
		return l.find(ctx, store.IndexEntry{Index: m.Index, Listed: true, Value: string(m.Value)})
	})
}

func (s *remoteServer) Duplicates(self *banyan.Self, kind string) ([]ops.Duplicate, error) {
	return answerFor(s, self, kind, func(ctx context.Context, l *localKind) ([]ops.Duplicate, error) { return l.duplicates(ctx) })
}

func (l *localKind) hasUnique() bool { return slices.ContainsFunc(l.kind.d.indexes, (*index).unique) }

// indexByID returns nil if there is none.
func (d *declaration) indexByID(id string) *index {
	if i := slices.IndexFunc(d.indexes, func(x *index) bool { return x.id == id }); i >= 0 {
		return d.indexes[i]
	}
	return nil
}
