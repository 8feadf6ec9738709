// SPDX-License-Identifier: Apache-2.0

package ets

// A file is a list of frames: length, CRC-32C, content; both numbers are 32 bits, big endian. The first frame is the
// heading. The last is empty, and distinguishes a whole file from a truncated one. The contents of the others form one
// stream, in which a frame may end anywhere.

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
)

// frameMost is the largest frame that is read, in bytes.
const frameMost = 64 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func writeFrame(w io.Writer, b []byte) error {
	var head [8]byte
	binary.BigEndian.PutUint32(head[:], uint32(len(b)))
	binary.BigEndian.PutUint32(head[4:], crc32.Checksum(b, castagnoli))
	if _, err := w.Write(head[:]); err != nil {
		return err
	}
	_, err := w.Write(b)
	return err
}

// frames reads the frames of a file; as an io.Reader it is their contents, one after another.
type frames struct {
	r    *bufio.Reader
	buf  bytes.Buffer // the last frame; it grows with what is there, not with what is claimed
	rest []byte       // of buf, what Read has not returned
	over bool         // the last frame was read
}

// framesOf reads file from its beginning.
func framesOf(file io.ReaderAt) *frames {
	return &frames{r: bufio.NewReaderSize(io.NewSectionReader(file, 0, math.MaxInt64), 1<<16)}
}

// next returns the content of a frame, which is valid until the next call.
func (f *frames) next() ([]byte, error) {
	var head [8]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return nil, readError(err)
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > frameMost {
		return nil, fmt.Errorf("%w: a frame of %d bytes", ErrCorrupt, n)
	}
	f.buf.Reset()
	if _, err := io.CopyN(&f.buf, f.r, int64(n)); err != nil {
		return nil, readError(err)
	}
	if crc32.Checksum(f.buf.Bytes(), castagnoli) != binary.BigEndian.Uint32(head[4:]) {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrCorrupt)
	}
	f.over = n == 0
	return f.buf.Bytes(), nil
}

// Read reads contents up to the empty frame.
func (f *frames) Read(p []byte) (int, error) {
	for len(f.rest) == 0 {
		if f.over {
			return 0, io.EOF
		}
		var err error
		f.rest, err = f.next()
		if err != nil {
			return 0, err
		}
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

// readError distinguishes a truncated file from a failing disk.
func readError(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w: the file is truncated", ErrCorrupt)
	}
	return err
}

// verify compares the checksums of the remaining frames.
func (f *frames) verify() error {
	for !f.over {
		if _, err := f.next(); err != nil {
			return err
		}
	}
	if _, err := f.r.ReadByte(); err != io.EOF {
		return fmt.Errorf("%w: data follows the end of the file", ErrCorrupt)
	}
	return nil
}

// A batch is a part of the stream: its length in batchHead bytes, big endian, and its content.
const batchHead = 8

// writeBatch writes batch, whose first batchHead bytes it fills in.
func writeBatch(w io.Writer, batch []byte) error {
	binary.BigEndian.PutUint64(batch, uint64(len(batch)-batchHead))
	for part := range slices.Chunk(batch, frameMost) {
		if err := writeFrame(w, part); err != nil {
			return err
		}
	}
	return nil
}

// readBatch replaces the content of into with that of the next batch, or returns io.EOF.
func (f *frames) readBatch(into *bytes.Buffer) error {
	var head [batchHead]byte
	if _, err := io.ReadFull(f, head[:]); err == io.EOF {
		return err
	} else if err != nil {
		return readError(err)
	}
	into.Reset()
	_, err := io.CopyN(into, f, int64(min(binary.BigEndian.Uint64(head[:]), math.MaxInt64)))
	return readError(err)
}
