// SPDX-License-Identifier: Apache-2.0

package store

import "encoding/binary"

// Repeat marks a post or job whose turn can happen again after the restore of a key. The zero value is no mark.
type Repeat struct {
	// Until is how long the turn can happen again with the same ids, in Unix microseconds.
	Until int64
	// Restored is Record.Restored of the sender, in which the copies of two such turns differ.
	Restored int64
	// Unordered says that the copy of a later turn can arrive first.
	Unordered bool
	// Content is a digest of the message, or "" if the id of the post depends on that.
	Content string
}

// Encode returns the value for Item.Repeat.
func (r Repeat) Encode() []byte {
	if r.Until == 0 {
		return nil
	}
	var flags uint64
	if r.Unordered {
		flags = 1
	}
	b := make([]byte, 0, 32)
	for _, n := range []uint64{uint64(r.Until), uint64(r.Restored), flags, uint64(len(r.Content))} {
		b = binary.AppendUvarint(b, n)
	}
	return append(b, r.Content...)
}

// ParseRepeat ignores what a later release may append. Invalid bytes are no mark.
func ParseRepeat(b []byte) Repeat {
	if len(b) == 0 {
		return Repeat{}
	}
	in := Varints{Rest: b}
	r := Repeat{Until: int64(in.Next()), Restored: int64(in.Next()), Unordered: in.Next()&1 != 0, Content: string(in.Bytes())}
	if in.Err != nil {
		return Repeat{}
	}
	return r
}
