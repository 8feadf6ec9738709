// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/db/internal/state"
)

// Session names a client of the groups for as long as it lives.
type Session [16]byte

// Kind says what an entry is.
type Kind byte

// The kinds. Of a transaction over several groups one group has the record, which is what is known there of its number: the others do as it says.
const (
	KindCommit  Kind = iota + 1 // a transaction in one group
	KindClose                   // makes sure that the number does not commit any more, if it has not; where it is prepared, it says so and does nothing
	KindExpire                  // forgets a session, if nothing of it is prepared here, but that it has ended: for a while, in which what comes of it late is refused
	KindPrepare                 // a part of a transaction: checked, and locked until it is resolved
	KindDecide                  // where the record is, when all others are prepared: this part is carried out as a commit is, and that commits the transaction
	KindResolve                 // elsewhere: what is prepared is written, or given up
	KindSeal                    // ends a session that may still be in use: nothing new of it is carried out from now on. How its transactions ended is known on
	KindHold                    // a part that locks all of the group, and checks nothing: until it is resolved others read there, and do not write
	KindSplit                   // ends a hold, and gives the upper half of the slots to a new group: see split.go
)

// Versions of what entries may be. A group's log has those that all nodes can read: who proposes one looks first.
const (
	VersionFirst  = 0 // up to KindResolve
	VersionHolds  = 1 // KindSeal and KindHold, too
	VersionShards = 2 // no new entries, but package place keeps its rows by shard, where older builds do not look
	VersionSplits = 3 // KindSplit and Entry.Level, too; package place may raise the number of shards
	VersionTables = 4 // no new entries, but rows may have the form of package codec, and tables may have indexes
)

// Read is a row that was looked at, and its version; 0: it was not there.
type Read struct {
	Key     []byte
	Version uint64
}

// Write is a row that shall be, or shall not, or shall be higher, or all keys that begin with Key, which shall not be.
type Write struct {
	Key, Value         []byte
	Delete, Clear, Add bool
	// By is what is added by an Add. The row is an integer; one that is not there counts as 0.
	By int64
	// More is in how many slots behind that of Key a Clear clears.
	More uint16
}

// Entry is what a group's log holds.
type Entry struct {
	Kind    Kind
	Session Session
	Seq     uint64
	Low     uint64 // numbers of the session below it are done with; 0 in entries of others
	At      uint64 // the index of the state that was read
	Record  uint64 // of a Prepare: the group that has the record
	Start   uint64 // of a Prepare: when the transaction was first tried; the older one goes first
	Commit  bool   // of a Resolve: written, not given up
	Level   uint8  // that the group is assumed to have
	Lazy    bool   // no reader waits for it on a follower, so it may get there late
	Reads   []Read
	Scans   []Scan
	Writes  []Write
}

// Verdict says how an entry ended.
type Verdict byte

// The verdicts.
const (
	Committed Verdict = iota + 1 // it is, as of Outcome.Version
	Conflict                     // something that it read has changed: nothing was written
	Closed                       // it was given up, perhaps before it came: nothing was written, nor will be
	Prepared                     // it holds its locks, as of Outcome.Version, until it is resolved
	Blocked                      // Outcome.Holder holds a lock on what it read or writes: nothing was written
)

// Holder is a transaction that holds locks.
type Holder struct {
	Session Session
	Seq     uint64
	Record  uint64 // the group to ask how it ends
	Start   uint64
}

// Outcome is how an entry ended.
type Outcome struct {
	Verdict Verdict
	Version uint64
	// Key is what was in the way of a conflict, if that is known; Holder whose lock it was, if it is Blocked.
	Key    []byte
	Holder Holder
	// Child is the group that a KindSplit has created. It is set only when the entry is first applied.
	Child uint64
}

// entryFormat is the form of entries, also of those that are prepared. Format 1 is not read any more.
const entryFormat = 2

// flagLazy lies above the level, where earlier releases do not look.
const flagLazy = 1 << 9

// IsLazy returns the field Lazy of an encoded entry.
func IsLazy(b []byte) bool {
	r := readerOf(b)
	r.Take(2 + uint64(len(Session{})))
	for range 5 {
		r.Number()
	}
	return r.Number()&flagLazy != 0 && !r.Bad
}

// Append encodes the entry.
func (e *Entry) Append(b []byte) []byte {
	size := 64
	for _, r := range e.Reads {
		size += len(r.Key) + 8
	}
	for _, w := range e.Writes {
		size += len(w.Key) + len(w.Value) + 8
	}
	b = append(slices.Grow(b, size), entryFormat, byte(e.Kind))
	b = append(b, e.Session[:]...)
	flags := uint64(e.Level) << 1
	if e.Commit {
		flags |= 1
	}
	if e.Lazy {
		flags |= flagLazy
	}
	for _, n := range []uint64{e.Seq, e.Low, e.At, e.Record, e.Start, flags, uint64(len(e.Reads)), uint64(len(e.Scans)), uint64(len(e.Writes))} {
		b = binary.AppendUvarint(b, n)
	}
	for _, r := range e.Reads {
		b = binary.AppendUvarint(state.AppendBytes(b, r.Key), r.Version)
	}
	for _, s := range e.Scans {
		b = s.append(b)
	}
	for _, w := range e.Writes {
		b = state.AppendBytes(b, w.Key)
		switch {
		case w.Delete:
			b = append(b, 1)
		case w.Clear:
			b = binary.AppendUvarint(append(b, 2), uint64(w.More))
		case w.Add:
			b = binary.AppendVarint(append(b, 3), w.By)
		default:
			b = state.AppendBytes(append(b, 0), w.Value)
		}
	}
	return b
}

func (s Scan) append(b []byte) []byte {
	b = state.AppendBytes(state.AppendBytes(b, s.From), s.To)
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.More)), s.Rows)
}

// ErrEntry is returned for bytes that are no entry.
var ErrEntry = errors.New("not an entry of db")

// reader reads entries.
type reader struct{ state.Decoder }

func readerOf(b []byte) reader { return reader{state.Decoder{B: b}} }

func (r *reader) slots() uint16 {
	n := r.Number()
	r.Bad = r.Bad || n >= Slots
	return uint16(n)
}

// key reads a key, which is long enough to be one of a row or of a mark.
func (r *reader) key() []byte {
	k := r.Bytes()
	r.Bad = r.Bad || len(k) < PrefixLen
	return k
}

func (r *reader) scan() Scan { return Scan{r.key(), r.key(), r.slots(), r.Number()} }

// Decode reads an entry. It keeps b.
func Decode(b []byte) (*Entry, error) {
	r := readerOf(b)
	head := r.Take(2)
	if r.Bad || head[0] != entryFormat {
		return nil, fmt.Errorf("%w: written by another version", ErrEntry)
	}
	e := &Entry{Kind: Kind(head[1])}
	copy(e.Session[:], r.Take(16))
	e.Seq, e.Low, e.At, e.Record, e.Start = r.Number(), r.Number(), r.Number(), r.Number(), r.Number()
	flags := r.Number()
	e.Commit, e.Level, e.Lazy = flags&1 != 0, uint8(flags>>1), flags&flagLazy != 0
	reads, scans, writes := r.Number(), r.Number(), r.Number()
	const likely = 1024 // the counts may be damaged
	e.Reads, e.Writes = slices.Grow(e.Reads, int(min(reads, likely))), slices.Grow(e.Writes, int(min(writes, likely)))
	for ; reads > 0 && !r.Bad; reads-- {
		e.Reads = append(e.Reads, Read{r.key(), r.Number()})
	}
	for ; scans > 0 && !r.Bad; scans-- {
		e.Scans = append(e.Scans, r.scan())
	}
	for ; writes > 0 && !r.Bad; writes-- {
		w := Write{Key: r.key()}
		switch r.Number() {
		case 0:
			w.Value = r.Bytes()
		case 1:
			w.Delete = true
		case 2:
			w.Clear, w.More = true, r.slots()
		case 3:
			w.Add, w.By = true, r.Signed()
		default:
			r.Bad = true
		}
		e.Writes = append(e.Writes, w)
	}
	if r.Bad || len(r.B) > 0 {
		return nil, fmt.Errorf("%w: its length is wrong", ErrEntry)
	}
	return e, nil
}
