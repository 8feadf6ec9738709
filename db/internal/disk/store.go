// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// Life is how a store lives and ends, for the types that are made of one.
type Life struct {
	db    *pebble.DB
	guard *Guard
}

// LifeOf is that of a store that Open gave.
func LifeOf(db *pebble.DB, g *Guard) Life { return Life{db, g} }

// Dead is closed when a write has failed: nothing more can be written, and the store must be dropped.
func (l Life) Dead() <-chan struct{} { return l.guard.Dead() }

// Err is the failure that killed the store, nil while it lives.
func (l Life) Err() error { return l.guard.Err() }

// Fail stops the store because of an error that its owner cannot continue after. It returns Err.
func (l Life) Fail(what string, err error) error { return l.guard.Fail(what, err) }

// Abandon gives the store up, dead or not, and returns when it does not touch its folder any more: then another
// one may be opened there. An error says that something is still under way.
func (l Life) Abandon() error { return l.guard.Abandon() }

// shut is the bit of Guard.uses that makes Enter fail.
const shut = 1 << 62

var errClosed = errors.New("the store is closed")

// Enter keeps pebble open until Leave. It fails once Release or Close was called. Every call of pebble needs either
// this or an open snapshot, because a closed pebble panics, and has freed memory that Go does not manage.
func (l Life) Enter() error {
	if l.guard.uses.Add(1) < shut {
		return nil
	}
	l.Leave()
	return cmp.Or(l.guard.Err(), errClosed)
}

// Leave follows an Enter that has succeeded, on any goroutine.
func (l Life) Leave() { l.guard.uses.Add(-1) }

// Release frees the goroutines, files and memory of a store that was abandoned. It returns false, and must be called
// again, while a call is in progress or a snapshot is open.
func (l Life) Release() (done bool) {
	if l.guard.uses.Or(shut)&^shut > 0 {
		return false
	}
	select {
	case <-l.guard.wedged: // it may hold its locks for ever
		return true
	default:
	}
	if l.guard.released.Load() {
		return true
	}
	if l.db.Metrics().Snapshots.Count > 0 {
		return false
	}
	_ = l.closePebble() // Err reports the failure
	return true
}

func (l Life) closePebble() error {
	l.guard.uses.Or(shut)
	if l.guard.released.Swap(true) {
		return nil
	}
	return l.guard.await(func() error {
		defer l.guard.closeLeftovers()
		return l.db.Close()
	})
}

// Close closes the store. If that has failed, Close returns the failure, and waits a second at most for its users.
func (l Life) Close() error {
	failure := l.guard.Err()
	if failure == nil {
		err := l.closePebble()
		return cmp.Or(l.guard.Err(), err)
	}
	if err := l.Abandon(); err != nil {
		return err
	}
	for i := 0; i < 100 && !l.Release(); i++ {
		time.Sleep(10 * time.Millisecond)
	}
	return failure
}

// Discard closes a store that could not be initialized. Its error includes any damage that was found.
func (l Life) Discard() error {
	if err := l.Close(); err != nil {
		return errors.Join(err, l.Abandon())
	}
	return nil
}

// Commit commits a batch without a sync, and returns the sequence number of its first write. The batch itself cannot be
// asked afterwards: pebble empties one that is larger than half a memtable, and leaves its bytes as they are.
func Commit(b *pebble.Batch) (pebble.SeqNum, error) {
	encoded := b.Repr()
	err := b.Commit(pebble.NoSync)
	return batchrepr.ReadSeqNum(encoded), err
}

// Get returns a copy of what a key has, nil for one that is not there.
func Get(r pebble.Reader, key []byte) ([]byte, error) {
	v, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b := append([]byte{}, v...)
	return b, closer.Close()
}

// groupByte is the first byte of the keys that both stores have for a group; its number follows, and a letter.
const groupByte = 0x01

// GroupKey is such a key.
func GroupKey(group uint64, letter byte) []byte {
	k := append(make([]byte, 0, 20), groupByte)
	return append(binary.BigEndian.AppendUint64(k, group), letter)
}

// Groups lists the groups that have such keys.
func Groups(r pebble.Reader) (groups []uint64, err error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: []byte{groupByte}, UpperBound: []byte{groupByte + 1}})
	if err != nil {
		return nil, err
	}
	for ok := it.First(); ok; {
		if len(it.Key()) < 10 {
			return nil, errors.Join(fmt.Errorf("the key %x of a group is damaged", it.Key()), it.Close())
		}
		g := binary.BigEndian.Uint64(it.Key()[1:])
		groups = append(groups, g)
		ok = it.SeekGE(GroupKey(g, 0xff))
	}
	return groups, errors.Join(it.Error(), it.Close())
}
