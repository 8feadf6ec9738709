// SPDX-License-Identifier: Apache-2.0

package scalar

import (
	"encoding/binary"
	"math"
	"math/bits"
	"reflect"
	"unsafe"
)

// maxField is the most that a field takes besides the bytes of a string: an integer of 64 bits.
const maxField = 3 + 8

// Size is the most that the fields of the record at p take. False: a float is not finite, and cannot be written.
func (l *Layout) Size(p unsafe.Pointer) (n int, ok bool) {
	for _, f := range l.Fields {
		switch at := unsafe.Add(p, f.Offset); f.Kind {
		case reflect.String:
			n += len(*(*string)(at))
		case reflect.Slice:
			n += len(*(*[]byte)(at))
		case reflect.Float32, reflect.Float64:
			if !finite(floatAt(at, f.Kind)) {
				return 0, false
			}
		}
	}
	return n + maxField*len(l.Fields), true
}

func finite(f float64) bool { return math.Abs(f) <= math.MaxFloat64 }

func floatAt(p unsafe.Pointer, k reflect.Kind) float64 {
	if k == reflect.Float32 {
		return float64(*(*float32)(p))
	}
	return *(*float64)(p)
}

// Append writes the fields of the record at p. Size must have accepted it.
func (l *Layout) Append(b []byte, p unsafe.Pointer) []byte {
	for _, f := range l.Fields {
		switch at := unsafe.Add(p, f.Offset); f.Kind {
		case reflect.Bool:
			if *(*bool)(at) {
				b = append(b, atomTrue...)
			} else {
				b = append(b, atomFalse...)
			}
		case reflect.Int:
			b = appendInt(b, int64(*(*int)(at)))
		case reflect.Int8:
			b = appendInt(b, int64(*(*int8)(at)))
		case reflect.Int16:
			b = appendInt(b, int64(*(*int16)(at)))
		case reflect.Int32:
			b = appendInt(b, int64(*(*int32)(at)))
		case reflect.Int64:
			b = appendInt(b, *(*int64)(at))
		case reflect.Uint:
			b = appendUint(b, uint64(*(*uint)(at)))
		case reflect.Uint8:
			b = appendUint(b, uint64(*(*uint8)(at)))
		case reflect.Uint16:
			b = appendUint(b, uint64(*(*uint16)(at)))
		case reflect.Uint32:
			b = appendUint(b, uint64(*(*uint32)(at)))
		case reflect.Uint64:
			b = appendUint(b, *(*uint64)(at))
		case reflect.Float32, reflect.Float64:
			b = binary.BigEndian.AppendUint64(append(b, tagFloat), math.Float64bits(floatAt(at, f.Kind)))
		case reflect.String:
			s := *(*string)(at)
			b = append(binary.BigEndian.AppendUint32(append(b, tagBinary), uint32(len(s))), s...)
		case reflect.Slice:
			s := *(*[]byte)(at)
			b = append(binary.BigEndian.AppendUint32(append(b, tagBinary), uint32(len(s))), s...)
		}
	}
	return b
}

func appendInt(b []byte, i int64) []byte {
	switch {
	case i >= 0 && i <= math.MaxUint8:
		return append(b, tagSmallInt, byte(i))
	case i == int64(int32(i)):
		return binary.BigEndian.AppendUint32(append(b, tagInt), uint32(i))
	case i < 0:
		return appendBig(b, 1, -uint64(i))
	}
	return appendBig(b, 0, uint64(i))
}

func appendUint(b []byte, u uint64) []byte {
	if u > math.MaxInt64 {
		return appendBig(b, 0, u)
	}
	return appendInt(b, int64(u))
}

func appendBig(b []byte, sign byte, magnitude uint64) []byte {
	n := (bits.Len64(magnitude) + 7) / 8
	b = binary.LittleEndian.AppendUint64(append(b, tagSmallBig, byte(n), sign), magnitude)
	return b[:len(b)-8+n]
}
