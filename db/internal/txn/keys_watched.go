// SPDX-License-Identifier: Apache-2.0

package txn

import "encoding/binary"

// LockedTable returns the table whose row or mark a lock is for. ok is false if key is not that of a lock.
func LockedTable(key []byte) (table uint32, ok bool) {
	switch {
	case len(key) >= PrefixLen && key[0] == lockByte:
		return binary.BigEndian.Uint32(key[3:]), true
	case len(key) == 14 && key[0] == groupByte && key[9] == letterLock:
		return binary.BigEndian.Uint32(key[10:]), true
	}
	return 0, false
}

// CutLevel returns the group of a LevelKey. ok is false for other keys.
func CutLevel(key []byte) (group uint64, ok bool) {
	if len(key) != 10 || key[0] != groupByte || key[9] != letterLevel {
		return 0, false
	}
	return GroupOf(key), true
}

// SplitOffAt returns the group that was created when a group reached a level.
func SplitOffAt(group uint64, level uint8) uint64 {
	cell, _ := birth(group)
	return groupAt(cell + cellsAt(level))
}
