// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"encoding/binary"
	"strconv"

	"github.com/jackc/pgx/v5/pgtype"
)

// param is a bind parameter. A nil value is NULL.
type param struct {
	oid    uint32
	format int16
	value  []byte
}

func number(n int64) param {
	return param{pgtype.Int8OID, pgtype.BinaryFormatCode, binary.BigEndian.AppendUint64(nil, uint64(n))}
}

func bytea(b []byte) param {
	if b == nil {
		b = []byte{}
	}
	return param{pgtype.ByteaOID, pgtype.BinaryFormatCode, b}
}

func text(s string) param { return nullableText(textBytes(s)) }

func nullableText(b []byte) param { return param{pgtype.TextOID, pgtype.TextFormatCode, b} }

// params collects the parameters of a statement whose text is generated.
type params []param

// add returns the placeholder for p.
func (list *params) add(p param) string {
	*list = append(*list, p)
	return "$" + strconv.Itoa(len(*list))
}

// array builds a one-dimensional array in the binary format.
type array struct {
	data   []byte // begins with space for the header
	length uint32
}

// arrayHeader is the size of five numbers: dimensions, flags, element type, length and lower bound.
const arrayHeader = 20

// element begins an element of the given size, or adds NULL for -1.
func (a *array) element(size int) []byte {
	a.length++
	if a.data == nil {
		a.data = make([]byte, arrayHeader, 64+size)
	}
	return binary.BigEndian.AppendUint32(a.data, uint32(size))
}

func (a *array) bigint(n int64)  { a.data = binary.BigEndian.AppendUint64(a.element(8), uint64(n)) }
func (a *array) integer(n int32) { a.data = binary.BigEndian.AppendUint32(a.element(4), uint32(n)) }
func (a *array) bytes(b []byte)  { a.data = append(a.element(len(b)), b...) }

func (a *array) nullable(b []byte) {
	if b == nil {
		a.data = a.element(-1)
	} else {
		a.bytes(b)
	}
}

// arrayType is the OIDs of an array and of its elements.
type arrayType struct{ array, element uint32 }

var (
	bigints  = arrayType{pgtype.Int8ArrayOID, pgtype.Int8OID}
	integers = arrayType{pgtype.Int4ArrayOID, pgtype.Int4OID}
	byteas   = arrayType{pgtype.ByteaArrayOID, pgtype.ByteaOID}
	texts    = arrayType{pgtype.TextArrayOID, pgtype.TextOID}
)

// as returns the array as a parameter. An empty array is NULL, which costs the server less.
func (a *array) as(t arrayType) param {
	if a.data != nil {
		for i, n := range [...]uint32{1, 0, t.element, a.length, 1} {
			binary.BigEndian.PutUint32(a.data[4*i:], n)
		}
	}
	return param{t.array, pgtype.BinaryFormatCode, a.data}
}
