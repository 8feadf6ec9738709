// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A name or a key that applies to a whole job type is kept by a desk. A turn commits a post to that desk, as a
// transaction does: see job_tx.go. If the post changes a name, the turn's replies wait until it has been handled, so
// that their receiver can cancel or replace the job.

// turnForDesk returns the context with which work for a desk joins the turn of ctx, or nil if it does not. A
// constructor's work would be dropped in all starts but the first, so it goes to the desk at once.
func turnForDesk(ctx context.Context) context.Context {
	joined := joinTurn(ctx)
	last, _ := hooks.LastSender(joined).(*activation)
	if last == nil || !last.d.inRows() || usersql.TxOf(ctx) != nil {
		return nil
	}
	if killed := hooks.Sender(joined) == nil; !killed && (last.readOnly || last.frozen || last.inConstructor()) {
		return nil
	}
	return joined
}

// sendWithTurn is sendToDesk as a part of a turn. ctx is a result of turnForDesk. A cancellation has no arg.
func (t *jobType) sendWithTurn(ctx context.Context, item store.Item, arg reflect.Value, o postOptions, err error,
	once []banyan.CallOption) error {
	a, _ := hooks.Sender(ctx).(*activation)
	if a == nil {
		return fmt.Errorf("place: job %q: %w", t.d.name, errTurnKilled)
	}
	var post store.Item
	err = cmp.Or(err, o.check())
	if err == nil {
		post, err = t.postOfTurn(ctx, a, item, arg, o, once)
	}
	return a.work().enqueueItem(fmt.Sprintf("job %q", t.d.name), post, postOptions{}, err)
}

func (t *jobType) postOfTurn(ctx context.Context, a *activation, item store.Item, arg reflect.Value, o postOptions,
	once []banyan.CallOption) (store.Item, error) {
	office, err := t.officeOf(ctx)
	if err != nil {
		return store.Item{}, err
	}
	desk, err := deskFor(ctx, t, office, item, o, once).locate(ctx)
	if err != nil {
		return store.Item{}, err
	}
	key := hooks.KeyOf(once)
	if key.ID == "" && arg.IsValid() {
		if _, err := identifyDetached(ctx, nil, &item, o.name, arg); err != nil {
			return store.Item{}, err
		}
	}
	row, err := t.postToDesk(ctx, desk, item, arg, o, key)
	if err != nil {
		return store.Item{}, err
	}
	if row.awaited {
		row.item.AwaitedBy = string(office.p.node.Name())
	}
	if key.ID == "" {
		a.work().identify(&row.item, reflect.Value{})
		return row.item, nil
	}
	row.item.ID = rand.Text() // each run stores it, and the desk handles the first
	err = row.wrapKey(ctx)
	return row.item, err
}

// heldForPost waits in the queue like a reply, and holds up those behind it until a post has been handled.
type heldForPost struct {
	post *awaitedPost
	// since is set by the first of a turn's posts, so that they share one timeout.
	since *time.Time
}

func (h heldForPost) Plain() bool   { return false }
func (h heldForPost) Replace(error) { h.post.forget() }
func (h heldForPost) Fail(error)    { h.post.forget() }

func (h heldForPost) Send() {
	defer h.post.forget()
	if h.since.IsZero() {
		*h.since = time.Now()
	}
	h.post.wait(context.Background(), *h.since)
}

// behindAwaitedPosts returns the outputs of a turn, after a wait for each of its posts that asks for a report.
func (a *activation) behindAwaitedPosts(items []store.Queued, outputs []output) []output {
	var waits []output
	var since *time.Time
	for i := range items {
		if items[i].AwaitedBy == "" {
			continue
		}
		if since == nil {
			since = new(time.Time)
		}
		waits = append(waits, output{reply: heldForPost{a.tenure.p.office.awaitPost(&items[i].Item), since}})
	}
	if waits == nil {
		return outputs
	}
	return append(waits, outputs...)
}
