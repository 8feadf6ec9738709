// SPDX-License-Identifier: Apache-2.0

package scalar

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"unsafe"
)

// Decode reads b into the fields of the zero record at p. held is how many bytes its strings and slices have; they are
// copies. False: b is not what Append writes, and the record may be partly written.
func (l *Layout) Decode(b []byte, p unsafe.Pointer) (held int, ok bool) {
	for _, f := range l.Fields {
		used := 0
		switch at := unsafe.Add(p, f.Offset); f.Kind {
		case reflect.Bool:
			used = decodeBool(b, (*bool)(at))
		case reflect.Int:
			used = decodeInt(b, (*int)(at))
		case reflect.Int8:
			used = decodeInt(b, (*int8)(at))
		case reflect.Int16:
			used = decodeInt(b, (*int16)(at))
		case reflect.Int32:
			used = decodeInt(b, (*int32)(at))
		case reflect.Int64:
			used = decodeInt(b, (*int64)(at))
		case reflect.Uint:
			used = decodeInt(b, (*uint)(at))
		case reflect.Uint8:
			used = decodeInt(b, (*uint8)(at))
		case reflect.Uint16:
			used = decodeInt(b, (*uint16)(at))
		case reflect.Uint32:
			used = decodeInt(b, (*uint32)(at))
		case reflect.Uint64:
			used = decodeInt(b, (*uint64)(at))
		case reflect.Float32:
			used = decodeFloat(b, (*float32)(at))
		case reflect.Float64:
			used = decodeFloat(b, (*float64)(at))
		case reflect.String, reflect.Slice:
			if len(b) < 5 || b[0] != tagBinary || uint64(binary.BigEndian.Uint32(b[1:])) > uint64(len(b)-5) {
				return 0, false
			}
			used = 5 + int(binary.BigEndian.Uint32(b[1:]))
			content := b[5:used]
			held += len(content)
			if f.Kind == reflect.String {
				*(*string)(at) = string(content)
			} else if len(content) > 0 {
				own := make([]byte, len(content))
				copy(own, content)
				*(*[]byte)(at) = own
			}
		}
		if used == 0 {
			return 0, false
		}
		b = b[used:]
	}
	return held, len(b) == 0
}

// The following functions return how many bytes they have used, or 0 if they decline.

func decodeBool(b []byte, to *bool) int {
	switch {
	case bytes.HasPrefix(b, []byte(atomTrue)):
		*to = true
		return len(atomTrue)
	case bytes.HasPrefix(b, []byte(atomFalse)):
		return len(atomFalse)
	}
	return 0
}

func decodeFloat[T float32 | float64](b []byte, to *T) int {
	if len(b) < 9 || b[0] != tagFloat {
		return 0
	}
	if *to = T(math.Float64frombits(binary.BigEndian.Uint64(b[1:]))); !finite(float64(*to)) {
		return 0
	}
	return 9
}

type integer interface {
	int | int8 | int16 | int32 | int64 | uint | uint8 | uint16 | uint32 | uint64
}

func decodeInt[T integer](b []byte, to *T) (used int) {
	var word uint64 // two's complement
	negative := false
	switch {
	case len(b) >= 2 && b[0] == tagSmallInt:
		word, used = uint64(b[1]), 2
	case len(b) >= 5 && b[0] == tagInt:
		i := int32(binary.BigEndian.Uint32(b[1:]))
		word, negative, used = uint64(i), i < 0, 5
	case len(b) >= 3 && b[0] == tagSmallBig && b[1] <= 8 && b[2] <= 1 && len(b) >= 3+int(b[1]):
		negative, used = b[2] == 1, 3+int(b[1])
		for i, digit := range b[3:used] {
			word |= uint64(digit) << (8 * i)
		}
		if negative {
			word = -word
		}
	}
	v := T(word)
	if uint64(v) != word || (v < 0) != negative {
		return 0
	}
	*to = v
	return used
}
