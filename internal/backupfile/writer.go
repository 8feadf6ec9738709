// SPDX-License-Identifier: Apache-2.0

package backupfile

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
	"strings"
)

// Writer writes a backup. After an error, all further writes of frames fail too.
type Writer struct {
	w            *bufio.Writer
	increment    bool
	pending      []byte // rows
	tables, rows uint64
}

// NewWriter begins a backup, which is complete after Close.
func NewWriter(w io.Writer, h Header) *Writer {
	b := &Writer{w: bufio.NewWriterSize(w, FrameBytes), increment: h.Increment}
	_, _ = b.w.WriteString(h.line()) // it fits into the buffer
	return b
}

func (b *Writer) frame(kind byte, data []byte) error {
	head := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(data)))
	_, _ = b.w.Write(head) // the last write returns the error again
	_, _ = b.w.Write(data)
	_, err := b.w.Write(binary.BigEndian.AppendUint32(nil, checksum(head, data)))
	return err
}

func checksum(head, data []byte) uint32 {
	return crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, data)
}

// Table begins the next table.
func (b *Writer) Table(t Table) error {
	if err := b.flush(); err != nil {
		return err
	}
	b.tables++
	name := strings.ReplaceAll(t.Name, "\x00", "\x00\xff") + "\x00\x01"
	if err := b.frame(frameTable, append([]byte(name), t.Definition...)); err != nil || !b.increment {
		return err
	}
	var data []byte
	for _, s := range t.Replaced {
		data = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(data, s.First), s.Last)
	}
	return b.frame(frameReplaced, data)
}

// Row adds the next row of the current table.
func (b *Writer) Row(r Row) error {
	b.rows++
	if r.Deleted {
		r.Slot |= deletedBit
	}
	b.pending = binary.BigEndian.AppendUint16(b.pending, r.Slot)
	for _, x := range [][]byte{r.Key, r.Value} {
		b.pending = append(binary.BigEndian.AppendUint32(b.pending, uint32(len(x))), x...)
	}
	if len(b.pending) < FrameBytes {
		return nil
	}
	return b.flush()
}

func (b *Writer) flush() error {
	if len(b.pending) == 0 {
		return nil
	}
	err := b.frame(frameRows, b.pending)
	b.pending = b.pending[:0]
	return err
}

// Close marks the backup as complete. It does not close the underlying writer.
func (b *Writer) Close() error {
	_ = b.flush() // Flush returns the error again
	_ = b.frame(frameEnd, trailer(b.tables, b.rows))
	return b.w.Flush()
}

func trailer(tables, rows uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, tables), rows)
}
