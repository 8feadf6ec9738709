// SPDX-License-Identifier: Apache-2.0

package host

import (
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan/db/internal/raftlog"
	"github.com/banyan-go/banyan/db/internal/state"
	"github.com/banyan-go/banyan/internal/doze"
)

// Config is what a core stands on, and its measures. Zero values are the defaults given with each field; ticks are of
// whatever length the runner gives them, 100 ms by default.
type Config struct {
	Node  uint64 // the node's number, not 0
	Log   *raftlog.Store
	State *state.Store
	Rand  *rand.Rand // for election timeouts
	// Epoch is a number that rises from start to start, also when the folder is put back from a copy: seconds since 1970, say. A group's only voter leads with
	// no term below it, so that no term of what it has forgotten comes again. 0: there is none.
	Epoch uint64
	// Events may be nil.
	Events Events
	// Level is called with the level of a group before its replica here gives up any keys. It may be nil.
	Level func(group uint64, level uint8)
	// Awake is called when a Host is no longer idle. It must not block, and may be nil.
	Awake func()
	// Synced is called after each sync of a Host's log. It must not block, and may be nil.
	Synced func(began time.Time)
	// Busy reports whether the node is short of CPU, which slows snapshots. It may be nil.
	Busy func() bool
	// Doze is held while a Host is not idle. It is nil outside a simulation.
	Doze *doze.Clock

	// Prompt is a group whose replicas hear at once of what is committed. Those of others hear of it with what comes next, or a moment later.
	Prompt uint64
	// Lazy reports whether followers may get and apply an entry late: see lazy.go. If it is nil, none may.
	Lazy func(data []byte) bool
	// Zone returns the zone of a node. It may be nil.
	Zone func(node uint64) string

	// ElectionTicks without a word from the leader start an election, after as many again at random. 10.
	ElectionTicks int
	// QuietTicks without work let a group stop ticking. 20; below 0: never.
	QuietTicks int
	// Campaigns is how many elections the node may start per tick. 20.
	Campaigns int
	// SnapshotBytes is how much of snapshots the node sends per tick, ChunkBytes the size of one message of it,
	// Snapshots how many are sent, and how many taken in, at a time. 6.4 MB (64 MB/s), 64 KB, 2.
	SnapshotBytes, ChunkBytes, Snapshots int
	// KeepEntries is how much of a log, that everybody has, is kept for replicas that come back. 1000 entries.
	KeepEntries uint64
	// KeepBytes bounds that for logs with large entries. 16 MB.
	KeepBytes uint64
	// RetainBytes is how much of a log its leader keeps for a reachable replica that is catching up. With 0, only
	// KeepBytes yields to such a replica.
	RetainBytes uint64
	// FlushBytes is how much may be appended to logs before the state is flushed and the logs are cut. 64 MB.
	FlushBytes int
	// MaxEntryBytes bounds one proposal. 4 MB.
	MaxEntryBytes int
}

func (c *Config) defaults() {
	set := func(p *int, v int) {
		if *p == 0 {
			*p = v
		}
	}
	set(&c.ElectionTicks, 10)
	set(&c.QuietTicks, 20)
	set(&c.Campaigns, 20)
	set(&c.SnapshotBytes, 6400<<10)
	set(&c.ChunkBytes, 64<<10)
	set(&c.Snapshots, 2)
	set(&c.FlushBytes, 64<<20)
	set(&c.MaxEntryBytes, 4<<20)
	if c.KeepEntries == 0 {
		c.KeepEntries = 1000
	}
	if c.KeepBytes == 0 {
		c.KeepBytes = 16 << 20
	}
	if c.Awake == nil {
		c.Awake = func() {}
	}
	if c.Lazy == nil {
		c.Lazy = func([]byte) bool { return false }
	}
	if c.Zone == nil {
		c.Zone = func(uint64) string { return "" }
	}
	if c.Level == nil {
		c.Level = func(uint64, uint8) {}
	}
	if c.Events == nil {
		c.Events = silent{}
	}
}

// Events are told what the owner of a host must know. They are called on the core's goroutine and must not call it.
type Events interface {
	// Leader: the replica of a group here learned who leads in a term; leader 0: nobody that it knows of.
	Leader(group, term, leader uint64, here bool)
	// Lost: a replica has lost its log, or the store it was in, and will not take part again: replace it.
	Lost(group uint64, replica uint64, why string)
	// Conf: the configuration changed, as of an applied index.
	Conf(group uint64, index uint64, conf state.Conf)
	// Gone: the replica here was removed from its group. What it has is about to go: who has found something missing there after this must not believe it.
	Gone(group uint64, replica uint64)
}

type silent struct{}

func (silent) Leader(uint64, uint64, uint64, bool) {}
func (silent) Lost(uint64, uint64, string)         {}
func (silent) Conf(uint64, uint64, state.Conf)     {}
func (silent) Gone(uint64, uint64)                 {}
