// SPDX-License-Identifier: Apache-2.0

package calltrail

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

const (
	// maxCalls bounds the calls that a trail lists.
	maxCalls = 4096
	// maxCarried bounds the calls that a job takes into its next round.
	maxCarried = 64
)

// trail is stored as varints: others, and then pairs of a hash and a value. The value of a call is its time, in Unix
// microseconds. The other fields are stored as pairs too, so that 116a1a9d passes them on.
type trail struct {
	calls map[uint64]int64
	// epoch counts the rounds that have sent something, and round all.
	epoch, round uint64
	// used says that an attempt of this round may have had an effect.
	used bool
	// others is until when the calls that are not listed are remembered, or 0 if there are none.
	others int64
}

const (
	epochHash = 0
	usedHash  = 1
	roundHash = 3
	// usedValue is the value of usedHash.
	usedValue = 2
)

func hashOf(id string) uint64 {
	sum := sha256.Sum256([]byte(id))
	return binary.BigEndian.Uint64(sum[:])
}

func decode(stored []byte) trail {
	t := trail{calls: map[uint64]int64{}}
	var numbers []uint64
	for len(stored) > 0 {
		number, size := binary.Uvarint(stored)
		if size <= 0 {
			t.others = 1 // it is damaged, so no call is known to be safe
			return t
		}
		numbers = append(numbers, number)
		stored = stored[size:]
	}
	if len(numbers) > 0 {
		t.others = int64(numbers[0])
	}
	for i := 2; i < len(numbers); i += 2 {
		switch hash, value := numbers[i-1], numbers[i]; {
		case hash == epochHash:
			t.epoch = value
		case hash == roundHash:
			t.round = value
		case hash == usedHash:
			t.used = value&usedValue != 0
		default:
			t.calls[hash] = int64(value)
		}
	}
	return t
}

func (t trail) encode() []byte {
	stored := binary.AppendUvarint(nil, uint64(t.others))
	add := func(hash, value uint64) {
		if value != 0 {
			stored = binary.AppendUvarint(binary.AppendUvarint(stored, hash), value)
		}
	}
	add(epochHash, t.epoch)
	add(roundHash, t.round)
	if t.used {
		add(usedHash, usedValue)
	}
	for _, hash := range slices.Sorted(maps.Keys(t.calls)) {
		add(hash, uint64(t.calls[hash]))
	}
	return stored
}

// until returns how long a call is remembered, or 0 if it has not been made.
func (t trail) until(hash uint64) int64 { return cmp.Or(t.calls[hash], t.others) }

// open adds calls that are not listed.
func (t *trail) open(until int64) { t.others = min(cmp.Or(t.others, until), until) }

// set lists a call. If the list is full, a new call joins the others.
func (t *trail) set(hash uint64, until int64) {
	if _, listed := t.calls[hash]; listed || len(t.calls) < maxCalls {
		t.calls[hash] = until
	} else {
		t.open(until)
	}
}

// OpenUntil returns the trail of work that may have made any call, and whose receipts last until the given time.
func OpenUntil(until time.Time) []byte { return trail{others: until.UnixMicro()}.encode() }

// Unknown returns the trail of work that has no row, and whose earlier attempts may have run anywhere.
func Unknown() []byte { return trail{}.encode() }

// NextRound returns the trail for the next round of a job that continues. Such a job may make new calls for ever, so
// only those that are listed can be refused.
func NextRound(stored []byte) []byte {
	if len(stored) == 0 {
		return nil
	}
	t := decode(stored)
	oldestFirst := slices.SortedFunc(maps.Keys(t.calls), func(a, b uint64) int {
		return cmp.Or(cmp.Compare(t.calls[a], t.calls[b]), cmp.Compare(a, b))
	})
	for _, hash := range oldestFirst[min(len(oldestFirst), maxCarried):] {
		delete(t.calls, hash)
	}
	t.others = 0
	return t.encode()
}
