// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/supervisor"
)

// Senders on two nodes keep small mailboxes full while a third node joins. Casts in flight take a mailbox beyond its
// limit, so the successors inherit more than fits.
func TestJoinWithFullMailboxesHandlesEveryCast(t *testing.T) {
	const limit, casts = 4, 300
	withLedger(t, 1, 100*time.Millisecond, func(l *ledger) {
		var inherited atomic.Int64
		l.begin = func(_ *account, self *banyan.Self) error {
			self.Go(func(context.Context) error {
				pass(time.Millisecond)
				if info, _ := self.Node().Info(self.PID()); info.Queue > limit {
					inherited.Store(int64(info.Queue))
				}
				return nil
			})
			return nil
		}
		keys := l.open(8, "a@sim", "b@sim")

		var refused atomic.Int64
		var senders sync.WaitGroup
		for _, node := range l.names() {
			ctx := l.on(node)
			castWhenFree := func(to banyan.Dest[*account], m entry) error {
				for {
					pass(time.Millisecond)
					if err := banyan.Cast(ctx, to, m); !errors.Is(err, banyan.ErrMailboxFull) {
						return err
					}
					refused.Add(1)
					pass(100 * time.Millisecond)
				}
			}
			for _, key := range keys {
				senders.Go(func() {
					for range casts {
						l.send(key, entry{Sender: node, For: 30 * time.Millisecond}, castWhenFree)
					}
				})
			}
		}
		l.join("c@sim")
		senders.Wait()

		if refused.Load() == 0 || inherited.Load() == 0 {
			l.t.Errorf("%d casts were refused, and a successor inherited %d", refused.Load(), inherited.Load())
		}
	}, supervisor.With(banyan.Mailbox(banyan.Limits{Messages: limit})))
}
