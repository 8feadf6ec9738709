// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"reflect"
	"strings"

	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// To an operator, a consumer is a job type. It is paused under that name, and an entry that holds up its key is a dead
// letter of that type. A letter that is retried or discarded comes back to its shard as a job, which tells the book.

const consumerPrefix = "consumer/"

func consumerJob(name string) string { return consumerPrefix + name }

// heldEntry is the argument of a consumer's job. It has no content of the entry, which may be erased meanwhile.
type heldEntry struct {
	Kind, Log, Key, Cursor string
	Skip                   bool
}

// consumerScheduler is the logs.Scheduler of a kind.
type consumerScheduler struct {
	o    *office
	kind string
}

func (s consumerScheduler) Resumed(ctx context.Context, c store.Consumer) bool {
	return s.o.pauses.await(ctx, consumerJob(c.Name))
}

func (consumerScheduler) Setback(err error) retry.Setback { return setbackOf(err) }

func (s consumerScheduler) Decided(id string, setback retry.Setback, d retry.Decision) {
	s.o.noteBuildWait(id, setback, d)
}

func (s consumerScheduler) Letter(h store.Hold) store.Item {
	data, _ := itemcodec.EncodeValue(reflect.ValueOf(heldEntry{Kind: s.kind, Log: h.Log, Key: h.Key, Cursor: string(h.Entry)})) // strings cannot fail
	return store.Item{
		ID:       deriveID(consumerPrefix, s.kind, h.Log, h.Consumer, h.Key, string(h.Entry)),
		From:     receiverName(s.kind, h.Key),
		Name:     consumerJob(h.Consumer),
		Data:     data,
		Attempts: h.Attempts,
		Error:    h.Error,
		Failed:   h.Failed,
	}
}

func (s consumerScheduler) Listed(letter store.Item) {
	logqueue.Of(s.o.p.node).Error("log entry became a dead letter", append(attrsOf(letter), "attempts", letter.Attempts, "error", letter.Error)...)
	s.o.poke()
}

// declareConsumerJob adds the job type of all consumers that have a name. It needs no desk.
func (o *office) declareConsumerJob(consumer string) {
	name := consumerJob(consumer)
	if o.jobs[name] != nil {
		return
	}
	run := func(_ context.Context, data []byte) error {
		var held heldEntry
		if err := itemcodec.DecodeValue(data, reflect.ValueOf(&held)); err != nil {
			return err
		}
		return o.resolveHeld(consumer, held)
	}
	o.jobs[name] = &jobType{d: declare(name, nil), arg: reflect.TypeFor[heldEntry](), run: run}
}

func (o *office) resolveHeld(consumer string, held heldEntry) error {
	err := logs.ErrNotLoaded
	if k := o.p.kindNamed(held.Kind); k != nil {
		l := o.p.kinds[k]
		if book := l.logs.BookOf(l.space.Address(l.shardOf(held.Key).now().part)); book != nil {
			err = book.Resolve(store.Consumer{Log: held.Log, Name: consumer}, held.Key, store.Seq(held.Cursor), held.Skip)
		}
	}
	if errors.Is(err, logs.ErrNotLoaded) { // or it has moved, and the job with it
		return retryAfter(err, retry.FirstPause)
	}
	return err
}

// skipOf returns the job that skips the entry of a consumer's dead letter. It reports false for any other letter, and
// for one that is such a job itself.
func skipOf(letter store.Item) (store.Item, bool) {
	var held heldEntry
	if letter.To != "" || !strings.HasPrefix(letter.Name, consumerPrefix) || itemcodec.DecodeValue(letter.Data, reflect.ValueOf(&held)) != nil {
		return store.Item{}, false
	}
	if held.Skip || held.Cursor == "" || letter.From != receiverName(held.Kind, held.Key) {
		return store.Item{}, false
	}
	held.Skip = true
	data, err := itemcodec.EncodeValue(reflect.ValueOf(held))
	return store.Item{ID: deriveID(letter.ID, "skip"), From: letter.From, Name: letter.Name, Data: data}, err == nil
}
