// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A member reads on behalf of clients and tools. All of these messages may get fields.

func init() {
	banyan.RegisterCall[peekQuery]("")
	banyan.RegisterCall[countQuery]("")
	banyan.RegisterCall[holderQuery]("")
	banyan.RegisterError("place.index_incomplete", ErrIndexIncomplete)
}

// answerFor answers the call being served with the result of f for a kind of this node.
func answerFor[R any](s *remoteServer, self *banyan.Self, kind string, f func(context.Context, *localKind) (R, error)) (none R, _ error) {
	k := s.p.kindNamed(kind)
	if k == nil {
		return none, s.p.unknownKind(kind)
	}
	answerAside(self, func(ctx context.Context) (R, error) {
		r, err := f(ctx, s.p.kinds[k])
		return r, unavailable(err)
	})
	return none, nil
}

// unavailable turns the errors that another member may not have into ErrNowhere, which survives the way to the caller.
func unavailable(err error) error {
	if err != nil && !errors.Is(err, ErrNowhere) && isUnavailable(err) {
		return unavailableError(guard.ErrorText(err))
	}
	return err
}

// isUnavailable reports whether the same request may succeed a moment later, or on another node.
func isUnavailable(err error) bool {
	return classify(err).Class == failure.Unavailable && !isAny(err, ErrIndexIncomplete, ErrNotStarted, banyan.ErrNotUnderstood)
}

type unavailableError string

func (e unavailableError) Error() string { return string(e) }
func (unavailableError) Unwrap() error   { return ErrNowhere }

type peekQuery struct{ Kind, Key string }

func (m peekQuery) Call(s *remoteServer, self *banyan.Self) (storedState, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (storedState, error) { return l.peek(ctx, m.Key) })
}

func (s *remoteServer) Page(self *banyan.Self, kind string, q store.Query) (store.Page, error) {
	return answerFor(s, self, kind, func(ctx context.Context, l *localKind) (store.Page, error) {
		if err := l.checkDeclared(q.Index); q.Index != "" && err != nil {
			return store.Page{}, err
		}
		return l.list(ctx, q)
	})
}

type countQuery struct {
	Kind   string
	Within time.Duration // after which nobody waits
}

// countTime limits a count for another node if its context has no deadline.
const countTime = 10 * time.Minute

func newCountQuery(ctx context.Context, kind string) countQuery {
	if deadline, ok := ctx.Deadline(); ok {
		return countQuery{kind, time.Until(deadline)}
	}
	return countQuery{kind, countTime}
}

func (m countQuery) Call(s *remoteServer, self *banyan.Self) (int, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, m.Within)
		defer cancel()
		return l.count(ctx)
	})
}

type holderQuery struct{ Kind, Key string }

func (m holderQuery) Call(s *remoteServer, self *banyan.Self) (banyan.Atom, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (banyan.Atom, error) { return l.holder(ctx, m.Key) })
}

// Keys returns an iterator over the keys of a kind's stored entities that begin with prefix, in ascending order,
// as [Kind.Keys] does. If after is not "", only greater keys are yielded. The node must have declared the kind.
func (r Remote) Keys(ctx context.Context, kind, prefix, after string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		err := listAll(ctx, remoteKind{r, kind}, ops.KeysPage(prefix, after), func(p store.Position) bool { return yield(p.Name, nil) })
		if err != nil {
			yield("", fmt.Errorf("place: keys of %q: %w", kind, err))
		}
	}
}

type remoteKind struct {
	Remote
	name string
}

func (r remoteKind) list(ctx context.Context, q store.Query) (store.Page, error) {
	return r.ops.Page(ctx, r.name, q)
}
