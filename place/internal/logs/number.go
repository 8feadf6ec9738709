// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// The number of an entry is also its cursor. It is the token of the tenure, followed by a counter:
//
//	1 bit     checked; 0 in the numbers of earlier releases, whose counter is a time in nanoseconds
//	48 bits   begins at the time of the tenure, in units of 16 µs
//	15 bits   a check of the kind, the log and the key
const (
	checked     = 1 << 63
	counterStep = 1 << 15
	// counterAt is the index of the counter in a store.Seq.
	counterAt = 16
)

func firstCounter(now time.Time) uint64 { return checked | uint64(now.UnixMicro()/16)*counterStep }

func check(kind, log, key string) uint64 {
	return uint64(crc32.ChecksumIEEE([]byte(kind+"\x00"+log+"\x00"+key))) % counterStep
}

// Rekeyed returns a number with the check of the given log of a key. A cursor that this changes is from another.
func Rekeyed(number store.Seq, kind, log, key string) store.Seq {
	if len(number) <= counterAt {
		return number
	}
	counter, err := strconv.ParseUint(string(number[counterAt:]), 16, 64)
	if err != nil || counter&checked == 0 {
		return number
	}
	counter = counter&^(counterStep-1) | check(kind, log, key)
	return number[:counterAt] + store.Seq(fmt.Sprintf("%016x", counter))
}
