// SPDX-License-Identifier: Apache-2.0

package erlfile

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Both formats are a halt log of OTP's disk_log: a head, and then for each term its size, a mark and its bytes. From
// hashedSize on, the MD5 of the size comes before the bytes.
const (
	logMagic  = "\x01\x02\x03\x04"
	logClosed = "cXM\x0b"
	itemMark  = "bWLA"

	hashedSize = 65528
	maxItem    = 256 << 20
)

type logReader struct {
	in     *bufio.Reader
	offset int64 // of the next item
}

func openLog(r io.Reader) (*logReader, error) {
	l := &logReader{in: bufio.NewReader(r), offset: 8}
	var head [8]byte
	switch _, err := io.ReadFull(l.in, head[:]); {
	case err != nil && !isEOF(err):
		return nil, err
	case err != nil || string(head[:4]) != logMagic:
		return nil, fmt.Errorf("%w: it was written neither by ets:tab2file nor by mnesia:backup", ErrFormat)
	case string(head[4:]) != logClosed:
		return nil, fmt.Errorf("%w: Erlang had not finished writing it; write it again", ErrFormat)
	}
	return l, nil
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// next returns the bytes of the next term, or io.EOF.
func (l *logReader) next() ([]byte, error) {
	var head [8]byte
	if _, err := io.ReadFull(l.in, head[:]); err == io.EOF {
		return nil, err
	} else if err != nil {
		return nil, l.failed(err)
	}
	size := int64(binary.BigEndian.Uint32(head[:]))
	switch {
	case string(head[4:]) != itemMark:
		return nil, l.damaged("no row begins here")
	case size > maxItem:
		return nil, l.damaged(fmt.Sprintf("a row of %d bytes exceeds the limit of %d MiB", size, maxItem>>20))
	case size >= hashedSize:
		var sum [md5.Size]byte
		if _, err := io.ReadFull(l.in, sum[:]); err != nil {
			return nil, l.failed(err)
		}
		if sum != md5.Sum(head[:4]) {
			return nil, l.damaged("the size of a row has a wrong checksum")
		}
		l.offset += md5.Size
	}
	var data bytes.Buffer // it grows with what is there, whatever the size says
	if _, err := io.CopyN(&data, l.in, size); err != nil {
		return nil, l.failed(err)
	}
	l.offset += int64(len(head)) + size
	return data.Bytes(), nil
}

func (l *logReader) failed(err error) error {
	if isEOF(err) {
		return l.damaged("the file is truncated")
	}
	return err
}

func (l *logReader) damaged(why string) error {
	return fmt.Errorf("%w: at byte %d: %s; copy or write the file again", ErrFormat, l.offset, why)
}
