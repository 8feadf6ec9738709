// SPDX-License-Identifier: Apache-2.0

package backupfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Reader reads a backup from start to end. The backup has proved to be complete only when NextTable has returned false
// and Err is nil.
type Reader struct {
	Header
	r            *bufio.Reader
	kind         byte   // of the frame that was read and not consumed, or 0
	data         []byte // what is left of that frame
	tables, rows uint64
	err          error
}

// NewReader reads the header.
func NewReader(r io.Reader) (*Reader, error) {
	b := &Reader{r: bufio.NewReader(r)}
	line := make([]byte, len(Header{}.line()))
	_, err := io.ReadFull(b.r, line)
	if err != nil && !isEOF(err) {
		return nil, err
	}
	b.Increment = bytes.HasPrefix(line, []byte(incrementWords))
	for b.Version = 1; b.Version <= newestVersion; b.Version++ {
		if b.line() == string(line) {
			return b, nil
		}
	}
	switch {
	case !b.Increment && !bytes.HasPrefix(line, []byte(fullWords)):
		return nil, fmt.Errorf("%w: it does not begin with %q", ErrInvalid, fullWords)
	case err != nil:
		return nil, truncated(err)
	}
	return nil, fmt.Errorf("%w: it was written by a newer build", ErrInvalid)
}

// Err returns the first error.
func (b *Reader) Err() error { return b.err }

func (b *Reader) fail(cause string) {
	if b.err == nil {
		b.err = fmt.Errorf("%w: %s", ErrInvalid, cause)
	}
}

// NextTable skips the remaining rows of the current table, and returns the next.
func (b *Reader) NextTable() (t Table, ok bool) {
	for more := true; more; {
		_, more = b.NextRow()
	}
	switch kind := b.peek(); kind {
	case frameTable:
	case frameEnd:
		if !bytes.Equal(b.data, trailer(b.tables, b.rows)) {
			b.fail(fmt.Sprintf("it has %d tables and %d rows, which does not match its trailer", b.tables, b.rows))
		}
		return t, false
	default:
		b.fail(fmt.Sprintf("it has a section of unknown kind %q, written by a newer build", kind))
		return t, false
	}
	name, definition, ok := bytes.Cut(b.data, []byte("\x00\x01"))
	if !ok {
		b.fail("the name of a table is damaged")
	}
	t = Table{Name: strings.ReplaceAll(string(name), "\x00\xff", "\x00"), Definition: definition}
	b.tables, b.kind = b.tables+1, 0
	if b.Increment {
		if b.peek() != frameReplaced || len(b.data)%4 != 0 {
			b.fail("a list of slots is damaged")
		}
		for b.kind = 0; len(b.data) >= 4; b.data = b.data[4:] {
			t.Replaced = append(t.Replaced, Slots{binary.BigEndian.Uint16(b.data), binary.BigEndian.Uint16(b.data[2:])})
		}
	}
	return t, b.err == nil
}

// NextRow returns the next row of the current table. The caller may keep it, which keeps its frame in memory.
func (b *Reader) NextRow() (r Row, ok bool) {
	for b.peek() == frameRows && len(b.data) == 0 {
		b.kind = 0
	}
	if b.peek() != frameRows {
		return r, false
	}
	if len(b.data) < 2 || b.tables == 0 {
		b.fail("a row is damaged")
		return r, false
	}
	r.Slot, b.data = binary.BigEndian.Uint16(b.data), b.data[2:]
	if b.Increment {
		r.Slot, r.Deleted = r.Slot&^deletedBit, r.Slot&deletedBit != 0
	}
	r.Key, r.Value = b.cut(), b.cut()
	b.rows++
	return r, b.err == nil
}

func (b *Reader) cut() (field []byte) {
	if len(b.data) < 4 || uint64(len(b.data)-4) < uint64(binary.BigEndian.Uint32(b.data)) {
		b.fail("a row is damaged")
		return nil
	}
	end := 4 + binary.BigEndian.Uint32(b.data)
	field, b.data = b.data[4:end:end], b.data[end:]
	return field
}

// peek returns the kind of the next frame, or 0 after an error.
func (b *Reader) peek() byte {
	if b.kind == 0 && b.err == nil {
		b.kind, b.data, b.err = readFrame(b.r)
	}
	if b.err != nil {
		return 0
	}
	return b.kind
}

func readFrame(r io.Reader) (kind byte, data []byte, err error) {
	head := make([]byte, 5)
	if _, err := io.ReadFull(r, head); err != nil {
		return 0, nil, truncated(err)
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > maxFrame {
		return 0, nil, fmt.Errorf("%w: it is damaged: a part of %d bytes", ErrInvalid, n)
	}
	var body bytes.Buffer // beyond the usual size, it grows only by what is there
	body.Grow(min(int(n), 2*FrameBytes) + 4 + bytes.MinRead)
	if _, err := io.CopyN(&body, r, int64(n)+4); err != nil {
		return 0, nil, truncated(err)
	}
	data = body.Bytes()[:n]
	if head[0] == 0 || checksum(head, data) != binary.BigEndian.Uint32(body.Bytes()[n:]) {
		return 0, nil, fmt.Errorf("%w: it is damaged", ErrInvalid)
	}
	return head[0], data, nil
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

func truncated(err error) error {
	if isEOF(err) {
		return fmt.Errorf("%w: it is truncated", ErrInvalid)
	}
	return err
}
