// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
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

// Abandon gives the store up, dead or not, and returns when it does not touch its folder any more: then another
// one may be opened there. An error says that something is still under way.
func (l Life) Abandon() error { return l.guard.Abandon() }

// Close closes the store. One that has failed is left as it is.
func (l Life) Close() error {
	if err := l.guard.Err(); err != nil {
		if errors.Is(err, ErrDamaged) { // a repair opens the directory again
			return errors.Join(err, l.Abandon())
		}
		return err
	}
	err := l.guard.await(l.db.Close)
	return cmp.Or(err, l.guard.Err())
}

// Discard closes a store that could not be initialized. Its error includes any damage that was found.
func (l Life) Discard() error {
	if err := l.Close(); err != nil {
		return errors.Join(err, l.Abandon())
	}
	return nil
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
