// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/indexing"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// If the function of a unique index changes and its name does not, the stored claims describe other values than the
// new build takes. Functions cannot be compared, so a build that is new to the cluster runs them on a sample of the
// stored states, and is refused if a result differs from the stored entry.
//
// The sample changes with the data. A build that has started once is therefore recorded and never checked again: a
// restart or a rollback must not fail because of what has been written since.

const (
	maxSampleKeys = 1024
	maxSampleSize = 32 << 20
	// sampleTime is how long the start of a node retries the samples of one kind.
	sampleTime = 20 * time.Second
)

// functionID identifies the function of an index in this executable.
func (x *index) functionID() []byte { return indexing.FunctionID(x.function) }

// uniqueBuilds returns the functions of the kind's unique indexes for store.DB.RecordSchemas.
func (l *localKind) uniqueBuilds(ctx context.Context) (builds []store.Build, _ error) {
	changes := sync.OnceValues(func() (map[*index]error, error) { return l.changedFunctions(ctx) })
	for _, x := range l.kind.d.indexes {
		if !x.unique() {
			continue
		}
		key, id := store.SchemaKey{Owner: l.format.owner, Part: "index " + x.id}, x.functionID()
		earlier, err := l.p.store.Schemas(ctx, key)
		if err != nil {
			return nil, err
		}
		var refusal error
		if !slices.ContainsFunc(earlier, func(s store.Schema) bool { return bytes.Equal(s.Data, id) }) {
			changed, err := changes()
			if err != nil {
				return nil, fmt.Errorf("compare unique index %q with the stored states: %w; start this build again when the "+
					"database is available, or start one that has run before", x.name, err)
			}
			if changed[x] != nil {
				refusal = fmt.Errorf("%q: %w", l.kind.d.name, changed[x])
			}
		}
		builds = append(builds, store.Build{Key: key, Schema: id, Admit: func([]store.Schema) error { return refusal }})
	}
	return builds, nil
}

// changedFunctions returns an error for each unique index whose function the sample shows to have changed.
func (l *localKind) changedFunctions(ctx context.Context) (map[*index]error, error) {
	changed := map[*index]error{}
	if fits, err := l.admitState(ctx); !fits { // the build is refused for its type
		return changed, err
	}
	visit := func(s store.Stored) {
		stored, err := expand(s.Record, s.Elements)
		if err != nil {
			return
		}
		state, err := l.decode(ctx, stored)
		if err != nil { // its own load reports that
			return
		}
		if x := l.kind.d.changedFunction(state.value, s.Record); x != nil && changed[x] == nil {
			changed[x] = fmt.Errorf("key %q: %w", s.Key, x.changedError())
		}
	}
	return changed, l.retrySample(ctx, func(ctx context.Context) error { return l.sample(ctx, visit) })
}

// retrySample calls take until it succeeds, or the kind has used up its sampleTime. Only Start calls it.
func (l *localKind) retrySample(ctx context.Context, take func(context.Context) error) error {
	for {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, store.Timeout)
		err := take(attempt)
		cancel()
		if err == nil || l.sampleDelay >= sampleTime || !backoff.Sleep(ctx, pace.ScanRetry) {
			return err
		}
		l.sampleDelay += time.Since(began)
	}
}

// admitState prepares the format for decoding before the build is recorded. It reports whether the type fits.
func (l *localKind) admitState(ctx context.Context) (bool, error) {
	build := l.format.state.build(l.format.name)
	earlier, err := l.p.store.Schemas(ctx, build.Key)
	return err == nil && build.Admit(earlier) == nil, err
}

// sample calls visit for the records of the first keys.
func (l *localKind) sample(ctx context.Context, visit func(store.Stored)) error {
	var keys []string
	err := listAll(ctx, l, store.Query{Limit: maxSampleKeys}, func(p store.Position) bool {
		keys = append(keys, p.Name)
		return len(keys) < maxSampleKeys
	})
	if err != nil {
		return err
	}
	return l.sampleKeys(ctx, keys, visit)
}

// sampleKeys calls visit for the records of keys, up to maxSampleSize.
func (l *localKind) sampleKeys(ctx context.Context, keys []string, visit func(store.Stored)) error {
	size := 0
	for batch := range slices.Chunk(keys, peekBatch) {
		records, err := l.space.PeekAll(ctx, batch, l.partOf, true)
		if err != nil {
			return err
		}
		for _, s := range records {
			if s.Err == nil && s.Record.Exists {
				visit(s)
			}
			size += len(s.Record.Data)
			for _, e := range s.Elements {
				size += len(e.Value)
			}
		}
		if size > maxSampleSize {
			break
		}
	}
	return nil
}

// changedFunction returns a unique index that gives another result for the state of r than r has stored, or nil.
func (d *declaration) changedFunction(state any, r store.Record) *index {
	stored := func(x *index) bool { return x.unique() && r.Evaluated([]string{x.id}) }
	if !slices.ContainsFunc(d.indexes, stored) {
		return nil
	}
	entries, err := d.indexEntries(state)
	if err != nil { // no result to compare
		return nil
	}
	for i, x := range d.indexes {
		if stored(x) && !slices.Contains(r.Index, entries[i]) {
			return x
		}
	}
	return nil
}

func (x *index) changedError() error {
	return fmt.Errorf("the function of unique index %q returns another value than the one that was stored with the state: "+
		"give the index a new name if the function has changed, and let it depend on saved fields only", x.name)
}

// hadUnlisted reports whether the committed state of a key has a value that its record does not list. That happens
// after a change of the function that the sample has missed.
func (l *localKind) hadUnlisted(ctx context.Context, key string, x store.IndexEntry) (bool, error) {
	r, elements, err := l.record(ctx, key)
	if err != nil || !r.Evaluated([]string{x.Index}) || slices.Contains(r.Index, x) {
		return false, err
	}
	stored, err := expand(r, elements)
	if err != nil {
		return false, nil // an operator is replacing a damaged state
	}
	state, err := l.decode(ctx, stored)
	if err != nil {
		return false, nil // likewise
	}
	entries, _ := l.kind.d.indexEntries(state.value) // a state that cannot be indexed has no value
	return slices.Contains(entries, x), nil
}
