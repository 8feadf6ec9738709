// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// ErrForeign is the error of PutBack for an entry whose number the shard has not reached.
var ErrForeign = errors.New("the log entries are from another database")

var errNotSwept = errors.New(`a consumer has not had the entries of the deleted key yet: see "banyan entity consumers"`)

// sweepTime is how long PutBack waits for the entries of a deleted key to be swept.
const sweepTime = 5 * time.Second

// PutBack stores entries that a key had before it was deleted. It skips the logs that this build does not declare.
func (b *Book) PutBack(ctx context.Context, key string, entries []store.LogEntry) error {
	b.mu.Lock()
	last := store.NewSeq(b.token, b.last+counterStep-1)
	b.mu.Unlock()
	var list []store.LogEntry
	for _, e := range entries {
		if _, declared := b.kind.Keep[e.Base()]; declared {
			list = append(list, b.rekeyed(e, key))
		}
	}
	if slices.ContainsFunc(list, func(e store.LogEntry) bool { return e.Seq > last }) {
		return ErrForeign
	}
	if err := b.awaitSweep(ctx, key); err != nil { // a cut would hide them, and have them deleted
		return err
	}
	err := b.shard.PutEntries(ctx, list)
	b.mu.Lock()
	b.putBack = true
	loaded := b.readings != nil
	b.mu.Unlock()
	if loaded { // a consumer that is newer than the entries is now behind
		b.notifyFeeders(time.Time{})
	}
	pace.Poke(b.kick)
	return err
}

// rekeyed returns an entry or an edit of a backup as one of the given key.
func (b *Book) rekeyed(e store.LogEntry, key string) store.LogEntry {
	number := Rekeyed(e.Seq, b.kind.Name, e.Base(), key)
	if e.IsEdit() {
		kind, target := e.Edit()
		e = store.NewEdit(kind, store.LogEntry{Log: e.Base(), Seq: Rekeyed(target, b.kind.Name, e.Base(), key)}, e.At)
	}
	e.Key = key
	e.Seq = number
	return e
}

func (b *Book) awaitSweep(ctx context.Context, key string) error {
	for began := time.Now(); ; {
		cut, err := b.shard.LastCut(ctx, key)
		switch {
		case err != nil || cut == "":
			return err
		case time.Since(began) > sweepTime:
			return errNotSwept
		case !backoff.Sleep(ctx, pace.ScanRetry/2):
			return ctx.Err()
		}
	}
}
