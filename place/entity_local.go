// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// localKind is this node's part in a kind of entities.
type localKind struct {
	logs     *logs.Kind
	p        *Placer
	kind     *entityKind
	tree     *localTree
	space    *store.Space // nil: nothing is saved
	format   *format      // likewise
	known    knownEntities
	figures  kindFigures
	dueSlots chan struct{} // see dueStarts
	indexes  []string      // their ids
	// generations has the stored ids of the indexes by their own: see index_change.go.
	generations map[string]string
	watched     sync.Map               // store.Part to *watchedKeys, for the shards that run here
	running     sync.Map               // store.Part to *shard, likewise
	pristine    atomic.Pointer[[]byte] // see startsAlike
	absent      absentReads
	errors      errorLog

	// checked names this build's fields in the indexes of a record or shard that needs no defaults for them. It is ""
	// if the kind has no readers that could miss one.
	checked       string
	defaultsSlots chan struct{} // see defaultsWorkers
	sampleDelay   time.Duration // that failed samples have added to Start

	coverages coverageReads

	// Keys for which kind:key is also the name of another declared process: whole keys, and prefixes of keys.
	sharedKeys, sharedPrefixes []string
}

// addKind makes this node take part in a kind of entities.
func (p *Placer) addKind(ctx context.Context, k *entityKind) (err error) {
	d := k.d
	if k.shards.err != nil {
		return k.shards.err
	}
	f, err := p.addFormat(ctx, d, d.name, true)
	if err != nil {
		return err
	}
	if len(d.logs) > 0 {
		if err := errors.Join(target{p: p, d: d}.checkRows("a log"), d.checkReadable()); err != nil {
			return err
		}
	}
	if d.expire > 0 && len(d.stores) > 0 {
		return errors.New("ExpireAfter needs the database: a place.Store cannot remove rows; use a reminder that calls place.Delete")
	}
	l := &localKind{logs: p.logsOf(d), p: p, kind: k, format: f, dueSlots: make(chan struct{}, dueStarts)}
	l.errors = &lastErrors{}
	l.checked, l.defaultsSlots = l.checkedID(), make(chan struct{}, defaultsWorkers)
	swap, err := p.shardSwap(ctx, d)
	if err != nil {
		return err
	}
	kind := store.Kind{Name: d.name, Shards: swap.Apply(d.shards), Saved: d.saving != unsaved, Simple: d.simpleStore(l.uniqueName), Expire: d.expire}
	l.indexes, err = p.checkIndexes(k)
	if err != nil {
		return err
	}
	kind.Indexes = l.indexes
	kind.Check = func(recorded int, raised bool) error {
		if raised {
			return wrongShards(d, swap.Apply(recorded))
		}
		return p.checkShards(ctx, d, swap, recorded)
	}
	var shards int
	l.space, shards, err = p.store.Entities(ctx, kind)
	if err != nil {
		return err
	}
	if err := p.addTree(ctx, k.shards, shards); err != nil {
		return err
	}
	l.tree = p.trees[k.shards]
	for _, c := range l.tree.shards {
		c.space, c.kindFormat = l.space, f
	}
	p.known.include(&l.known)
	p.kinds[k] = l
	return nil
}

// shardSwap returns how a test reduces the shards of a kind. Outside tests, it returns the zero value.
func (p *Placer) shardSwap(ctx context.Context, d *declaration) (placehook.ShardSwap, error) {
	few := nodelocal.Get[*placehook.FewShards](p.node)
	if few == nil {
		return placehook.ShardSwap{}, nil
	}
	stored, err := p.store.Shards(ctx, d.name)
	if err != nil {
		return placehook.ShardSwap{}, err
	}
	return few.Swap(d.name, d.shards, stored[0]), nil
}

// checkShards refuses a number of shards that differs from that of a running node, or from the recorded one if states
// are saved. A kind that saves nothing may change its number when all its nodes restart.
func (p *Placer) checkShards(ctx context.Context, d *declaration, swap placehook.ShardSwap, recorded int) error {
	if recorded != 0 && d.saving != unsaved {
		return wrongShards(d, swap.Apply(recorded))
	}
	for node, names := range p.takers(p.node.Context(ctx)).declared {
		n := 0
		for names[d.name+"/shard/"+strconv.Itoa(n)] {
			n++
		}
		n = swap.Apply(n)
		if n != 0 && n != d.shards {
			return fmt.Errorf("Shards is %d here, but %d on node %s: "+shardsRemedy, d.shards, n, node, n)
		}
	}
	return nil
}

const shardsRemedy = `declare place.Shards(%d), or use a new name for the kind; "banyan entity reshard" raises the number`

func wrongShards(d *declaration, recorded int) error {
	return fmt.Errorf("Shards is %d here, but its states are stored in %d shards: "+shardsRemedy, d.shards, recorded, recorded)
}

// findSharedNames finds the keys that uniqueName must tell apart.
func (p *Placer) findSharedNames() {
	for k, l := range p.kinds {
		note := func(name string, list *[]string) {
			if rest, ok := strings.CutPrefix(name, k.d.name+":"); ok {
				*list = append(*list, rest)
			}
		}
		for d := range p.slots {
			note(d.name, &l.sharedKeys)
		}
		for _, t := range p.trees {
			for _, c := range t.children {
				note(c.d.name, &l.sharedKeys)
			}
		}
		for other := range p.kinds {
			if other != k {
				note(other.d.name+":", &l.sharedPrefixes)
			}
		}
	}
}

// uniqueName names an entity in a user's Store and in its node's registry. It is kind:key, unless that is also the
// name of another process, as key "draft:7" of kind "order" is beside a kind "order:draft". Then the kind is quoted.
func (l *localKind) uniqueName(key string) string {
	if l.shares(key) {
		return strconv.Quote(l.kind.d.name) + ":" + key
	}
	return l.kind.entityName(key)
}

func (l *localKind) shares(key string) bool {
	return slices.Contains(l.sharedKeys, key) || slices.ContainsFunc(l.sharedPrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}
