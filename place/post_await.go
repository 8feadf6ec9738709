// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// After a transaction has started a run or named a job, its caller may read that run or cancel that job. Such a call
// would overtake the post. So Update waits until the holder of the receiver's shard reports that it has been handled.
// The post is durable by then, so a report that is late or lost only ends the wait.

func init() { banyan.RegisterCast[postHandled]("") }

// maxHandledWait bounds the wait for all posts of a transaction together.
const maxHandledWait = 2 * time.Second

// postHandled is that report, and the key of office.awaited.
type postHandled struct{ ID, Instance string }

func (m postHandled) Cast(s *remoteServer, _ *banyan.Self) error {
	s.p.office.noteHandled(m)
	return nil
}

// awaitedPost is the wait for one report. A nil one waits for nothing.
type awaitedPost struct {
	o       *office
	key     postHandled
	handled chan struct{}
}

// awaitPost asks for a report about item. Call forget on the result.
func (o *office) awaitPost(item *store.Item) *awaitedPost {
	item.AwaitedBy = string(o.p.node.Name())
	w := &awaitedPost{o, postHandled{item.ID, item.Instance}, make(chan struct{}, 1)}
	o.awaited.Store(w.key, w)
	return w
}

func (w *awaitedPost) forget() {
	if w != nil {
		w.o.awaited.Delete(w.key)
	}
}

func (w *awaitedPost) wait(ctx context.Context, committed time.Time) {
	if w == nil {
		return
	}
	timer := time.NewTimer(maxHandledWait - time.Since(committed))
	defer timer.Stop()
	select {
	case <-w.handled:
	case <-timer.C:
	case <-ctx.Done():
	case <-w.o.life.Done():
	}
}

// reportHandled is called for each post that has taken effect.
func (o *office) reportHandled(item *store.Item) {
	m := postHandled{item.ID, item.Instance}
	switch node := banyan.Atom(item.AwaitedBy); node {
	case "":
	case o.p.node.Name():
		o.noteHandled(m)
	default:
		_ = banyan.Cast(banyan.NoConnect(banyan.NoWait(o.context)), At(node).at, m) // if it is lost, the wait times out
	}
}

func (o *office) noteHandled(m postHandled) {
	if w, ok := o.awaited.Load(m); ok {
		pace.Poke(w.(*awaitedPost).handled)
	}
}
