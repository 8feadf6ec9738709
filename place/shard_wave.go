// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"time"

	"github.com/banyan-go/banyan"
)

// Shards move in waves, so that few callers wait at any moment. But a wave costs several commits however small it is.
// So its size follows the entities that it has to stop: each node suggests one with its reports, and the planner takes
// the lowest recent suggestion. The first wave of a drain has none.

const (
	shardWave    = 4 // the least
	maxShardWave = 64
	waveEntities = 256
	waveValid    = 3 * time.Second
)

// suggestedWave returns 0 unless the tree is that of a kind.
func (l *localTree) suggestedWave() int {
	k := l.p.kindWith(l.t)
	if k == nil {
		return 0
	}
	figures := &l.p.kinds[k].figures
	perShard := figures.awake.Load()/max(figures.shards.Load(), 1) + 1
	return int(min(waveEntities/perShard, maxShardWave))
}

// waves has the last suggestion of each node.
type waves map[banyan.Atom]waveSuggestion

type waveSuggestion struct {
	shards int
	at     time.Time
}

// size returns 0 if no suggestion is recent.
func (w waves) size() int {
	maps.DeleteFunc(w, func(_ banyan.Atom, s waveSuggestion) bool { return time.Since(s.at) > waveValid })
	if len(w) == 0 {
		return 0
	}
	size := maxShardWave
	for _, s := range w {
		size = min(size, s.shards)
	}
	return size
}
