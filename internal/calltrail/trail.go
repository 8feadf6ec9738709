// SPDX-License-Identifier: Apache-2.0

package calltrail

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"
	"time"
)

const (
	// maxCalls bounds the calls that a trail lists, and those that it keeps.
	maxCalls = 4096
	// maxCarried bounds the calls that a job takes into its next round.
	maxCarried = 64

	// MaxReadsSize bounds the outcomes that a trail holds. Each counts readOverhead more.
	MaxReadsSize = 64 << 10
	readOverhead = 16
)

// trail is stored as varints: others, and then pairs of a hash and a value. The value of a call is its time, in Unix
// microseconds. The other fields are stored as pairs too, so that 116a1a9d passes them on.
type trail struct {
	calls map[uint64]int64
	// kept has the calls without an effect on whose outcome the work has built.
	kept map[uint64]Repeat
	// asked has those that the next attempt makes again, although the trail is unsure.
	asked map[uint64]Repeat
	// reads has the outcomes of reads that the work has built on, and that have no receipts.
	reads map[uint64][]byte
	// epoch counts the rounds that have sent something, and round all.
	epoch, round uint64
	state        state
	// others is until when the calls that are not listed are remembered, or 0 if there are none.
	others int64
}

// state is what the attempts of a round have left behind.
type state uint64

const (
	// unsure says that kept may be incomplete, because an attempt was cut off.
	unsure state = 1 << iota
	// used says that an attempt may have had an effect.
	used
	// waited says that the last attempt has asked to be run again later.
	waited
)

const (
	epochHash = 0
	stateHash = 1
	// readsHash has the reads, seven bytes to a value.
	readsHash = 2
	roundHash = 3
	// The value of a kept call is its Repeat, and that of one that is asked for askedValue more.
	askedValue = 4
	firstTime  = 2 * askedValue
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
	var reads []byte
	for i := 2; i < len(numbers); i += 2 {
		switch hash, value := numbers[i-1], numbers[i]; {
		case hash == epochHash:
			t.epoch = value
		case hash == roundHash:
			t.round = value
		case hash == stateHash:
			t.state = state(value)
		case hash == readsHash:
			reads = append(reads, binary.BigEndian.AppendUint64(nil, value)[1:]...)
		case value < askedValue:
			t.keep(hash, Repeat(value))
		case value < firstTime:
			if t.asked == nil {
				t.asked = map[uint64]Repeat{}
			}
			t.asked[hash] = Repeat(value - askedValue)
		default:
			t.calls[hash] = int64(value)
		}
	}
	t.reads = decodeReads(reads)
	return t
}

// The reads are stored as their checksum, and then the hash, length and bytes of each. 116a1a9d keeps only the last
// value, which has no checksum.
func encodeReads(reads map[uint64][]byte) []byte {
	if len(reads) == 0 {
		return nil
	}
	var list []byte
	for _, hash := range slices.Sorted(maps.Keys(reads)) {
		list = binary.AppendUvarint(binary.AppendUvarint(list, hash), uint64(len(reads[hash])))
		list = append(list, reads[hash]...)
	}
	list = append(list, make([]byte, 7-(len(list)+crc32.Size)%7)...)
	return append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(list)), list...)
}

func decodeReads(stored []byte) map[uint64][]byte {
	if len(stored) < crc32.Size || binary.BigEndian.Uint32(stored) != crc32.ChecksumIEEE(stored[crc32.Size:]) {
		return nil
	}
	reads := map[uint64][]byte{}
	for list := stored[crc32.Size:]; ; {
		hash, n := binary.Uvarint(list)
		size, m := binary.Uvarint(list[max(n, 0):])
		if n <= 0 || m <= 0 || size == 0 || size > uint64(len(list)-n-m) { // the padding
			return reads
		}
		reads[hash], list = list[n+m:][:size], list[n+m:][size:]
	}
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
	add(stateHash, uint64(t.state))
	for _, hash := range slices.Sorted(maps.Keys(t.calls)) {
		add(hash, uint64(t.calls[hash]))
	}
	for _, hash := range slices.Sorted(maps.Keys(t.kept)) {
		add(hash, uint64(t.kept[hash]))
	}
	for _, hash := range slices.Sorted(maps.Keys(t.asked)) {
		add(hash, askedValue+uint64(t.asked[hash]))
	}
	for chunk := range slices.Chunk(encodeReads(t.reads), 7) {
		add(readsHash, binary.BigEndian.Uint64(append([]byte{1}, chunk...)))
	}
	return stored
}

// keep adds a call to kept. If that is full, all calls count as kept: see keepsAll.
func (t *trail) keep(hash uint64, repeat Repeat) {
	if t.kept == nil {
		t.kept = map[uint64]Repeat{}
	}
	if !t.keepsAll() {
		t.kept[hash] = min(repeat, cmp.Or(t.kept[hash], repeat))
	}
}

func (t *trail) keepsAll() bool { return len(t.kept) >= maxCalls }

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
func Unknown() []byte { return trail{state: unsure}.encode() }

// Outcomes returns a trail without its calls, or nil if that says no more than Unknown.
func Outcomes(stored []byte) []byte {
	t := decode(stored)
	if t.state&waited == 0 && len(t.kept)+len(t.asked) == 0 {
		return nil
	}
	return trail{kept: t.kept, asked: t.asked, state: t.state}.encode()
}

// WithCalls returns a result of Outcomes or Unknown, with the calls of another trail.
func WithCalls(outcomes, calls []byte) []byte {
	t, other := decode(outcomes), decode(calls)
	t.calls, t.others = other.calls, other.others
	return t.encode()
}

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
