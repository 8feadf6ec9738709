// SPDX-License-Identifier: Apache-2.0

package store

import (
	"encoding/binary"
	"errors"
	"slices"
)

// Calls is the part of a record that remembers the recent calls which changed it, so that a resent one is recognized.
// It adds no row to a commit. Each calling node numbers its calls, and reports with each one which earlier ones have
// ended; those are forgotten. Nothing in it is modified in place.
type Calls []Caller

// Caller is what a record remembers of one calling node.
type Caller struct {
	ID uint64
	Window
	Expires int64 // by then all its calls have passed their deadline
	Replies []Reply
}

// Window says that the calls numbered below Floor have ended, except those in Open.
type Window struct {
	Floor uint64
	Open  []uint64
}

// Ended reports whether the caller makes no further attempt at a call.
func (w Window) Ended(seq uint64) bool { return seq < w.Floor && !slices.Contains(w.Open, seq) }

// Reply is the result of a call.
type Reply struct {
	Seq     uint64
	Outcome []byte
}

// Find returns the outcome of a call if it is remembered, and whether the call is known to have ended.
func (c Calls) Find(id, seq uint64) (outcome []byte, ended bool) {
	for _, caller := range c {
		if caller.ID != id {
			continue
		}
		for _, r := range caller.Replies {
			if r.Seq == seq {
				return r.Outcome, false
			}
		}
		return nil, caller.Ended(seq)
	}
	return nil, false
}

// With returns c with a reply to call added, and without what has ended or expired, and without the callers
// that have acknowledged all their replies. call has no replies.
func (c Calls) With(call Caller, reply Reply, now int64, acked func(id, seq uint64) bool) Calls {
	next := make(Calls, 0, 1)
	for _, old := range c {
		if old.ID != call.ID {
			if old.Expires > now && slices.ContainsFunc(old.Replies, func(r Reply) bool { return !acked(old.ID, r.Seq) }) {
				next = append(next, old)
			}
			continue
		}
		open := old.Replies
		for len(open) > 0 && call.Ended(open[0].Seq) {
			open = open[1:]
		}
		call.Replies, call.Expires = make([]Reply, 0, len(open)+1), max(old.Expires, call.Expires)
		for _, r := range open {
			if !call.Ended(r.Seq) {
				call.Replies = append(call.Replies, r)
			}
		}
		if old.Floor > call.Floor {
			call.Window = old.Window
		}
	}
	call.Replies = append(call.Replies, reply)
	return append(next, call)
}

// Size bounds the encoded size.
func (c Calls) Size() (n int) {
	const number = binary.MaxVarintLen64
	for _, caller := range c {
		n += (5 + len(caller.Open)) * number
		for _, r := range caller.Replies {
			n += 2*number + len(r.Outcome)
		}
	}
	return n
}

// AppendWindow encodes w as unsigned varints: the floor, a count, and the distance of each open call from the floor.
func AppendWindow(b []byte, w Window) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, w.Floor), uint64(len(w.Open)))
	for _, seq := range w.Open {
		b = binary.AppendUvarint(b, w.Floor-seq)
	}
	return b
}

func (c Calls) encode() []byte {
	if len(c) == 0 {
		return nil
	}
	b := make([]byte, 0, c.Size()/2) // Size assumes the longest numbers
	for _, caller := range c {
		b = binary.AppendUvarint(binary.AppendUvarint(b, caller.ID), uint64(caller.Expires))
		b = binary.AppendUvarint(AppendWindow(b, caller.Window), uint64(len(caller.Replies)))
		for _, r := range caller.Replies {
			b = append(binary.AppendUvarint(binary.AppendUvarint(b, r.Seq), uint64(len(r.Outcome))), r.Outcome...)
		}
	}
	return b
}

func decodeCalls(b []byte) (c Calls, err error) {
	for in := (Varints{Rest: b}); len(in.Rest) > 0 && err == nil; err = in.Err {
		caller := Caller{ID: in.Next(), Expires: int64(in.Next()), Window: in.Window()}
		for range in.count() {
			caller.Replies = append(caller.Replies, Reply{in.Next(), in.Bytes()})
		}
		c = append(c, caller)
	}
	return c, err
}

// Varints reads unsigned varints. After an error it returns zero values.
type Varints struct {
	Rest []byte
	Err  error
}

func (v *Varints) fail() { v.Rest, v.Err = nil, errors.New("invalid varint") }

// Next reads a number.
func (v *Varints) Next() uint64 {
	n, size := binary.Uvarint(v.Rest)
	if size <= 0 {
		v.fail()
		return 0
	}
	v.Rest = v.Rest[size:]
	return n
}

func (v *Varints) count() uint64 {
	n := v.Next()
	if n > uint64(len(v.Rest)) {
		v.fail()
		return 0
	}
	return n
}

// Bytes reads a length and that many bytes, which stay part of the input.
func (v *Varints) Bytes() []byte {
	n := v.count()
	b := v.Rest[:n:n]
	v.Rest = v.Rest[n:]
	return b
}

// Window reads the result of AppendWindow.
func (v *Varints) Window() Window {
	w := Window{Floor: v.Next()}
	for range v.count() {
		w.Open = append(w.Open, w.Floor-v.Next())
	}
	return w
}
