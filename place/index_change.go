// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/banyan-go/banyan/internal/indexing"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// If the function of an index changes and its name does not, the stored rows describe other values than the new build
// asks for. So the rows belong to a generation of the index, which is part of their id. To the store, another
// generation is another index: it is built in the background, and queries fail until it is complete.
//
// A build that is new to the cluster runs its function on a sample of the stored states, and takes a generation that
// the sample does not contradict. That choice is recorded, and the build keeps it. So all nodes of a build agree, and
// two builds in a rolling update rebuild a shard only when it moves from one to the other.
//
// A unique index cannot be rebuilt without refusing writes meanwhile, so its change is refused: see unique_change.go.

// generationID returns the id of the rows of a generation.
func (x *index) generationID(generation int) string {
	if generation == 0 {
		return x.id
	}
	return x.id + "#" + strconv.Itoa(generation)
}

// storedIndex returns the id of the rows that this node uses for the id of an index.
func (l *localKind) storedIndex(id string) string {
	if stored, ok := l.generations[id]; ok {
		return stored
	}
	return id
}

// indexEntries evaluates the indexes on a state, for its record. l is nil for a singleton.
func (l *localKind) indexEntries(state any) ([]store.IndexEntry, error) {
	if l == nil {
		return nil, nil
	}
	entries, err := l.kind.d.indexEntries(state)
	for i := range entries {
		entries[i].Index = l.storedIndex(entries[i].Index)
	}
	return entries, err
}

// chooseGenerations is called during Start, when the types of the build have been admitted.
func (l *localKind) chooseGenerations(ctx context.Context) error {
	if l.kind.d.name == runKind { // its functions do not change
		return nil
	}
	l.generations = map[string]string{}
	for _, x := range l.kind.d.indexes {
		if x.unique() {
			continue
		}
		generation, err := l.generationOf(ctx, x)
		if err != nil {
			return err
		}
		l.generations[x.id] = x.generationID(generation)
	}
	for i, id := range l.indexes {
		l.indexes[i] = l.storedIndex(id)
	}
	slices.Sort(l.indexes)
	maintained := slices.Clone(l.indexes)
	if len(maintained) > 0 && l.checked != "" { // a shard is scanned once for each set of fields: see backfill
		maintained = append(maintained, l.checked)
	}
	l.space.SetIndexes(maintained)
	return nil
}

// generationOf returns the recorded generation of this build's function, and records one if there is none.
func (l *localKind) generationOf(ctx context.Context, x *index) (int, error) {
	key, id := store.SchemaKey{Owner: l.format.owner, Part: "index " + x.id}, x.functionID()
	history, err := l.p.store.Schemas(ctx, key)
	if err != nil {
		return 0, err
	}
	newest := 0
	for _, s := range history {
		if bytes.HasPrefix(s.Data, id) {
			return recordedGeneration(s.Data), nil
		}
		newest = max(newest, recordedGeneration(s.Data))
	}
	var found verdicts
	err = l.retrySample(ctx, func(ctx context.Context) (err error) {
		found, err = l.compareGenerations(ctx, x, newest)
		return err
	})
	generation := found.choice()
	// A node must start while a part of the database is unavailable, and only a rebuild is right for any function.
	sampled := err == nil
	if !sampled {
		logqueue.Of(l.p.node).Warn("index was not compared with the stored states", "name", l.kind.d.name,
			"index", x.name, "error", err, "outcome", "it is rebuilt")
		generation = newest + 1
	}
	recorded, err := l.p.store.RecordOnce(ctx, key, id, binary.AppendUvarint(nil, uint64(generation)))
	if err != nil {
		return 0, err
	}
	generation = recordedGeneration(recorded) // another node of this build may have been faster
	if generation > newest && sampled {
		logqueue.Of(l.p.node).Info("index is rebuilt for a new function", "name", l.kind.d.name, "index", x.name)
	}
	return generation, nil
}

func recordedGeneration(data []byte) int {
	generation, _ := binary.Uvarint(data[min(len(data), indexing.FunctionIDSize):])
	return int(generation)
}

// verdict is what a sample says of the rows of one generation. A higher one replaces a lower.
type verdict uint8

const (
	unsampled verdict = iota
	agrees
	differs
)

// verdicts has one for each generation so far.
type verdicts []verdict

// choice returns the generation for a function.
func (v verdicts) choice() int {
	for generation, found := range slices.Backward(v) {
		if found == agrees {
			return generation
		}
	}
	// Another executable with this function may have begun the newest, and not have stored anything yet.
	if v[len(v)-1] == unsampled {
		return len(v) - 1
	}
	return len(v)
}

// compareGenerations runs the function of x on the first keys, and on the first that a complete generation lists. The
// latter reveal a change in an index of few entities.
func (l *localKind) compareGenerations(ctx context.Context, x *index, newest int) (verdicts, error) {
	found := make(verdicts, newest+1)
	visit := func(s store.Stored) {
		own, ok := l.evaluateStored(ctx, x, s)
		for generation := 0; ok && generation <= newest; generation++ {
			own.Index = x.generationID(generation)
			if slices.Contains(s.Record.Index, own) {
				found[generation] = max(found[generation], agrees)
			} else if s.Record.Evaluated([]string{own.Index}) {
				found[generation] = differs
			}
		}
	}
	err := l.sample(ctx, visit)
	for generation := 0; generation <= newest && err == nil; generation++ {
		if found[generation] == agrees {
			err = l.sampleListed(ctx, x.generationID(generation), visit)
		}
	}
	return found, err
}

// evaluateStored reports false if the state cannot be read or indexed, which its own load reports.
func (l *localKind) evaluateStored(ctx context.Context, x *index, s store.Stored) (store.IndexEntry, bool) {
	stored, err := expand(s.Record, s.Elements)
	if err != nil {
		return store.IndexEntry{}, false
	}
	state, err := l.decode(ctx, stored)
	if err != nil {
		return store.IndexEntry{}, false
	}
	entry, err := x.entry(state.value)
	return entry, err == nil
}

// sampleListed is sample for the first keys of an index. It visits none if that is incomplete.
func (l *localKind) sampleListed(ctx context.Context, id string, visit func(store.Stored)) error {
	page, err := l.space.List(ctx, store.Query{Index: id, Limit: maxSampleKeys})
	if err != nil {
		return err
	}
	var keys []string
	for _, row := range page.Rows {
		keys = append(keys, row.Sub)
	}
	return l.sampleKeys(ctx, keys, visit)
}
