// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Crashes are counted as package retry describes. A call is noted if it has an entry of an earlier holder. A holder
// that finds a note delivers the entries of that call one at a time. An entry that crashes again waits in a hold.

const (
	batchTime  = time.Minute
	cancelTime = time.Second // for the function to return after batchTime
)

// batch is the entries of one call.
type batch struct {
	entries []store.LogEntry
	parts   []part
	// crashes is not 0 if the batch is one entry whose latest crash has not been decided on.
	crashes int
	trail   Trail
}

// Trail has what the attempts at the first entry of a batch have sent. The consumer's function may replace Calls. If
// the entry fails, its hold stores them.
type Trail struct {
	Entry store.Seq
	Calls string
}

type trailKey struct{}

// TrailOf returns the Trail of the batch of ctx, or nil. It is valid until the consumer's function has returned.
func TrailOf(ctx context.Context) *Trail {
	t, _ := ctx.Value(trailKey{}).(*Trail)
	return t
}

// part is what a batch has of one shard.
type part struct {
	r     *reading
	h     *hold     // nil for the feed
	count int       // entries that it passes, including those that the consumer does not get
	last  store.Seq // that the consumer gets; "" if none
	noted bool
}

func (p part) progress() *store.Progress {
	if p.h != nil {
		return &p.h.Progress
	}
	return &p.r.progress
}

// take adds the first entries of a shard's feed or of a hold, and reports whether the batch is complete. With the mu of
// the book held.
func (b *batch) take(r *reading, h *hold, entries []store.LogEntry, limit int) (full bool) {
	p := part{r: r, h: h}
	progress := p.progress()
	for _, e := range entries {
		if e.Gone || h == nil && r.holds[e.Key] != nil {
			p.count++
			continue
		}
		suspect := e.Seq <= progress.Suspects
		full = suspect && p.count+len(b.parts) > 0
		if full {
			break
		}
		if len(b.entries) == 0 {
			b.trail.Entry = e.Seq
			if h != nil && h.TrailOf == e.Seq {
				b.trail.Calls = h.Trail
			}
		}
		b.entries = append(b.entries, e)
		if suspect && (h == nil && progress.Deaths > 1 || h != nil && h.crashed) {
			b.crashes = progress.Deaths
		}
		p.count++
		p.last = e.Seq
		p.noted = p.noted || e.Seq < r.b.first
		full = suspect || len(b.entries) == limit
		if full {
			break
		}
	}
	if p.count > 0 {
		b.parts = append(b.parts, p)
	}
	return full
}

// partOfFirst returns the part that has the first entry.
func (b *batch) partOfFirst() part {
	return b.parts[slices.IndexFunc(b.parts, func(p part) bool { return p.last != "" })]
}

type outcome uint8

const (
	attemptSucceeded outcome = iota
	attemptFailed
	attemptPostponed // it says nothing about the entries
)

// attempt gives the consumer a batch. The setback is that of attemptFailed.
func (f *Feeder) attempt(ctx context.Context, batch *batch) (outcome, retry.Setback) {
	if len(batch.entries) == 0 {
		return attemptSucceeded, retry.Setback{}
	}
	if batch.crashes > 0 {
		return attemptFailed, retry.Crash
	}
	call, cancel := context.WithCancel(context.WithValue(ctx, trailKey{}, &batch.trail))
	defer cancel()
	var notes []<-chan error
	var clearing sync.WaitGroup
	defer clearing.Wait() // the next call may kill the node, which must not count against this one
	for _, p := range batch.parts {
		ended := p.r.b.tenure.Context()
		if p.noted {
			// A move is no death, so it clears the note without waiting for the call.
			ended = p.r.b.tenure.Running()
			noting, over := context.WithCancel(ended)
			defer over()
			notes = append(notes, p.note(noting, &clearing))
		}
		if p.last != "" { // the next holder gets its entries too
			defer context.AfterFunc(ended, cancel)()
		}
	}
	for _, saved := range notes {
		if <-saved != nil {
			return attemptPostponed, retry.Setback{}
		}
	}
	if call.Err() != nil {
		return attemptPostponed, retry.Setback{}
	}
	f.kind.Step("before consumer", f.ID.Name)
	switch err := f.call(ctx, call, batch.entries); {
	case err == nil:
		f.kind.Step("after consumer", f.ID.Name)
		return attemptSucceeded, retry.Setback{}
	case call.Err() != nil:
		return attemptPostponed, retry.Setback{}
	default:
		return attemptFailed, f.kind.Scheduler.Setback(err)
	}
}

// note begins to store that a call is under way, until ctx is done. A move of the shard waits for that.
func (p part) note(ctx context.Context, clearing *sync.WaitGroup) (saved <-chan error) {
	b := p.r.b
	set := func(running store.Seq) <-chan error {
		b.mu.Lock()
		defer b.mu.Unlock()
		p.progress().Running = running
		var rows store.ConsumerRows
		if p.h != nil {
			rows.SetHold(p.h.Hold)
		}
		return p.r.saveNow(rows)
	}
	b.tenure.Work(1)
	if err := ctx.Err(); err != nil { // the move may have stopped waiting
		b.tenure.Work(-1)
		refused := make(chan error, 1)
		refused <- err
		return refused
	}
	saved = set(p.last)
	clearing.Go(func() {
		defer b.tenure.Work(-1)
		<-ctx.Done()
		<-set("") // if it fails, the entries are suspects
	})
	return saved
}

// call returns when the function has, or life is done.
func (f *Feeder) call(life, ctx context.Context, entries []store.LogEntry) error {
	ctx, cancel := context.WithTimeout(ctx, batchTime)
	defer cancel()
	defer time.AfterFunc(batchTime+cancelTime, func() {
		logqueue.Of(f.kind.Node).Error("consumer did not return after its timeout", "log", f.ID.Log, "consumer", f.ID.Name)
		f.setFailure("it did not return after its timeout")
	}).Stop()
	var err error
	select {
	case p := <-guard.Go(func() { err = f.run(ctx, entries) }):
		if p != nil {
			logqueue.Of(f.kind.Node).Error("consumer panicked", "log", f.ID.Log, "consumer", f.ID.Name, "panic", p.Value, "stack", p.Stack)
			return &banyan.PanicError{Value: p.Value}
		}
		return err
	case <-life.Done():
		return life.Err()
	}
}
