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
	"github.com/banyan-go/banyan/place/internal/store"
)

// Deaths are counted as those of a job are. A call is noted in the rows before it begins if it has an entry of an
// earlier holder, whom that may have killed. A holder that finds a note delivers its entries one at a time, each with
// the node to itself, so that the next death has one culprit.

const (
	batchTime  = time.Minute
	cancelTime = time.Second // for the function to return after batchTime
)

// batch is the entries of one call.
type batch struct {
	entries []store.LogEntry
	parts   []part
	suspect bool // it is one entry that was in a call during which a node has died
	deaths  int  // of a suspect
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
		b.entries = append(b.entries, e)
		b.suspect, b.deaths = suspect, progress.Deaths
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

// attempt gives the consumer a batch. The error is that of attemptFailed.
func (f *Feeder) attempt(ctx context.Context, batch *batch) (outcome, error) {
	if len(batch.entries) == 0 {
		return attemptSucceeded, nil
	}
	if scheduler := f.kind.Scheduler; batch.suspect {
		if err := scheduler.Deadly(batch.deaths); err != nil {
			return attemptFailed, err
		}
		if !scheduler.Isolate() {
			return attemptPostponed, nil
		}
		end := sync.OnceFunc(scheduler.EndIsolation)
		defer end()
		defer time.AfterFunc(batchTime+cancelTime, end).Stop() // a function that hangs must not block other suspects
	}
	call, cancel := context.WithCancel(ctx)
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
			return attemptPostponed, nil
		}
	}
	if call.Err() != nil {
		return attemptPostponed, nil
	}
	f.kind.Step("before consumer", f.ID.Name)
	switch err := f.call(ctx, call, batch.entries); {
	case err == nil:
		f.kind.Step("after consumer", f.ID.Name)
		return attemptSucceeded, nil
	case call.Err() != nil:
		return attemptPostponed, nil
	default:
		return attemptFailed, err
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
