// SPDX-License-Identifier: Apache-2.0

package cpuprofile

import (
	"encoding/binary"
	"errors"
)

var errBroken = errors.New("invalid pprof format")

// The ways in which a field is written, of Protocol Buffers.
const (
	wireNumber = 0
	wire64     = 1
	wireBytes  = 2
	wire32     = 5
)

// fields calls f for each field of a message: with its number, or its bytes.
func fields(b []byte, f func(field int, n uint64, part []byte) error) error {
	for len(b) > 0 {
		key, size := binary.Uvarint(b)
		if size <= 0 {
			return errBroken
		}
		b = b[size:]
		n, part := uint64(0), []byte(nil)
		switch key & 7 {
		case wireNumber, wireBytes:
			n, size = binary.Uvarint(b)
			if size <= 0 {
				return errBroken
			}
			b = b[size:]
			if key&7 == wireBytes {
				if n > uint64(len(b)) {
					return errBroken
				}
				part, b = b[:n], b[n:]
			}
		case wire64, wire32:
			size = 8
			if key&7 == wire32 {
				size = 4
			}
			if size > len(b) {
				return errBroken
			}
			b = b[size:]
		default:
			return errBroken
		}
		if err := f(int(key>>3), n, part); err != nil {
			return err
		}
	}
	return nil
}

// numbers adds those of a repeated field: one, or several that are packed.
func numbers(list []uint64, n uint64, packed []byte) ([]uint64, error) {
	if packed == nil {
		return append(list, n), nil
	}
	for len(packed) > 0 {
		n, size := binary.Uvarint(packed)
		if size <= 0 {
			return list, errBroken
		}
		list, packed = append(list, n), packed[size:]
	}
	return list, nil
}
