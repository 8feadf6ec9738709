// SPDX-License-Identifier: Apache-2.0

package calltrail

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// maxCalls bounds the calls that a trail lists.
const maxCalls = 64

// trail is stored as varints: others, and then the hash and the time of each call. Times are Unix microseconds.
type trail struct {
	calls map[uint64]int64
	// others is until when the calls that are not listed are remembered, or 0 if there are none.
	others int64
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
		t.calls[numbers[i-1]] = int64(numbers[i])
	}
	return t
}

func (t trail) encode() []byte {
	stored := binary.AppendUvarint(nil, uint64(t.others))
	for _, hash := range slices.Sorted(maps.Keys(t.calls)) {
		stored = binary.AppendUvarint(stored, hash)
		stored = binary.AppendUvarint(stored, uint64(t.calls[hash]))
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

// NextRound returns the trail for the next round of a job that polls. Such a job may make new calls for ever, so only
// those that are listed can be refused.
func NextRound(stored []byte) []byte {
	if len(stored) == 0 {
		return nil
	}
	return trail{calls: decode(stored).calls}.encode()
}
