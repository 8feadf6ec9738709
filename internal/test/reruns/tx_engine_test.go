// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/memengine"
)

// silentEngine loses the reply to the next commit, and then does not tell its outcome for a while.
type silentEngine struct {
	*memengine.Client
	next  atomic.Pointer[silence]
	until atomic.Int64
}

type silence struct {
	applied bool
	lasts   time.Duration
}

func (e *silentEngine) Commit(ctx context.Context, c *external.Commit) (external.Outcome, error) {
	s := e.next.Swap(nil)
	if s == nil {
		return e.Client.Commit(ctx, c)
	}
	if s.applied {
		_, _ = e.Client.Commit(ctx, c)
	}
	e.until.Store(time.Now().Add(s.lasts).UnixNano())
	return external.Outcome{}, io.ErrUnexpectedEOF
}

func (e *silentEngine) Settle(ctx context.Context, session, seq uint64) (uint64, error) {
	if time.Now().UnixNano() < e.until.Load() {
		return 0, io.ErrUnexpectedEOF
	}
	return e.Client.Settle(ctx, session, seq)
}

func TestTxOfAnotherDatabase(t *testing.T) {
	runTxWorld(t, 1, func(w *txWorld) {
		node, err := banyan.Start("other@localhost", banyan.WithLogger(slog.New(slog.NewTextHandler(&w.log, nil))))
		must(t, err)
		defer func() { must(t, node.Stop(context.Background())) }()
		engine := &silentEngine{Client: memengine.NewServer(1).Open("")}
		other, err := friend.Of[db.DB]().StartExternal(w.ctx, node, external.Options{Engine: engine, Lease: external.DefaultLease})
		must(t, err)
		defer func() { must(t, other.Close()) }()
		w.use(other)

		w.expect(other.Update(w.ctx, func(tx *db.Tx) error {
			for _, ctx := range []context.Context{w.ctx, tx.Context()} {
				w.expect(gift(ctx, "a"), errors.ErrUnsupported)
				w.expect(w.note.Enqueue(ctx, "a"), errors.ErrUnsupported)
				w.expect(w.sum.Start(ctx, "a", 0), errors.ErrUnsupported)
				w.expect(addend.Send(ctx, w.sum.Of("a"), 7), errors.ErrUnsupported)
				w.expect(w.c.Service(0).DB.Update(ctx, nil), errors.ErrUnsupported)
			}
			return nil
		}), nil)
		w.expectBoth("a", 0)

		// The work of a turn commits with that, so it only needs the outcome.
		unknown := func(ctx context.Context, tag string, s silence) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return other.Update(ctx, func(tx *db.Tx) error {
				engine.next.Store(&s)
				return errors.Join(w.increment(tx), w.both(tx.Context(), tag))
			})
		}
		inTurn := func(tag string, s silence, want error) {
			<-goCall(w.ctx, orders.Of("a"), handle(t, tag, func(_ *Order, self *banyan.Self) error {
				w.expect(unknown(self, tag, s), want)
				return nil
			}))
		}
		inTurn("applied", silence{true, 3 * time.Second}, nil)
		w.expectBoth("applied", 1)
		inTurn("lost", silence{false, 3 * time.Second}, db.ErrUnknown)
		w.expectBoth("lost", 0)
		w.expectLogged("was not stored", 0)

		ignored := handle(t, "ignored", func(_ *Order, self *banyan.Self) error {
			_ = unknown(self, "turn", silence{true, time.Minute})
			return nil
		})
		if err := <-goCall(w.ctx, orders.Of("a"), ignored); err == nil {
			t.Error("the turn has committed without its work")
		}
		w.c.Pass(time.Minute)
		w.expectBoth("turn", 0)
		w.expectLogged("was not stored", 1)
	})
}
