// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"os"
	"reflect"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/wholefile"
)

// A file is a list of frames: length, CRC-32C, content; both numbers are 32 bits, big endian. The first frame's
// content says what the table is, the last is empty and tells a whole file from a cut one. Those between are one gob
// stream of lists of rows. Each list has a list of zeroAt behind it, except in a file of version 1.
const (
	fileMagic  = "banyan ets 2\n"
	firstMagic = "banyan ets 1\n" // is only read
	frameMost  = 64 << 20         // bytes of a frame that is read
	frameRows  = 512
	frameFull  = 8 << 20 // bytes of rows, about, that are encoded at once
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// pair is a row in a file.
type pair[K, V any] struct {
	K K
	V V
}

// Save writes the table, as it is at one moment, to a file, in place of one that is there: at any time, also after a
// crash, the file is the old one or the new one. Rows are encoded by encoding/gob, which knows exported fields only;
// a type may bring its own GobEncode. What is left of a row's time is not saved.
//
// Save fails and keeps the old file if a row could not be loaded again, or would lose an exported field or a part of a
// key. The error has the key of the row and the path of the field.
func (r Reader[K, V]) Save(path string) error {
	s, err := r.Snapshot()
	if err == nil {
		err = save(path, r.info, s.All())
	}
	return fileError("save", r.info, err)
}

// Load inserts the rows of a file that Save wrote, as Insert does. Before the first of them the whole file is read once and
// its checksums are compared; ErrCorrupt, or ErrTableType if it holds other types or another kind of table, leave the table
// as it is. It gives the number of rows. Load only files that you trust: gob is not made for hostile input.
//
// Loaded rows get the table's [TTL]. In a table without one they are permanent, even those of InsertFor.
func (t Table[K, V]) Load(path string) (n int, err error) {
	if !t.write.ok() {
		return 0, t.info.void("load")
	}
	t.loading = true
	n, err = load(path, t.info, t.Insert)
	return n, fileError("load", t.info, err)
}

// Save writes the bag to a file, see Reader.Save.
func (r BagReader[K, V]) Save(path string) error {
	s, err := r.Snapshot()
	if err == nil {
		err = save(path, r.r.info, s.All())
	}
	return fileError("save", r.r.info, err)
}

// Load inserts the values of a file that Save wrote, see Table.Load.
func (t *Bag[K, V]) Load(path string) (n int, err error) {
	loader := *t
	loader.loading = true
	n, err = load(path, t.r.info, func(k K, v V) error { _, err := loader.Insert(k, v); return err })
	return n, fileError("load", t.r.info, err)
}

// Load inserts the values of a file that Save wrote, see Table.Load.
func (t *DuplicateBag[K, V]) Load(path string) (n int, err error) {
	loader := *t
	loader.loading = true
	n, err = load(path, t.r.info, loader.Insert)
	return n, fileError("load", t.r.info, err)
}

func fileError(op string, i *info, err error) error {
	if err == nil {
		return nil
	}
	return opError(op, i.name, err)
}

func save[K, V any](path string, i *info, rows iter.Seq2[K, V]) error {
	return wholefile.Write(path, func(w io.Writer) error { return write(w, i, rows) })
}

func heading(magic string, i *info) string { return magic + i.kind + "\n" + i.types }

func write[K, V any](w io.Writer, i *info, rows iter.Seq2[K, V]) error {
	zeros := losesZeros(reflect.TypeFor[V]())
	if err := writeFrame(w, []byte(heading(fileMagic, i))); err != nil {
		return err
	}
	var buf bytes.Buffer
	enc := gob.NewEncoder(&buf)
	list := make([]pair[K, V], 0, frameRows)
	f := zeroFinder{known: make(map[reflect.Type]bool)}
	checker := newRowChecker()
	flush := func() error {
		if len(list) == 0 {
			return nil
		}
		if zeros {
			f.found = nil
			for i := range list {
				f.row = i
				if err := f.value(reflect.ValueOf(&list[i].V).Elem()); err != nil {
					return err
				}
			}
		}
		if err := encode(enc, list); err != nil {
			return err
		}
		if err := enc.Encode(f.found); err != nil {
			return err
		}
		if err := checkRows(checker, list, buf.Bytes()); err != nil {
			return err
		}
		for buf.Len() > 0 { // a frame may end anywhere in the stream
			if err := writeFrame(w, buf.Next(frameMost)); err != nil {
				return err
			}
		}
		clear(list)
		list = list[:0]
		return nil
	}
	keys, values, size := sizer[K](), sizer[V](), 0
	for k, v := range rows {
		list = append(list, pair[K, V]{k, v})
		if size += keys(&k) + values(&v); len(list) == frameRows || size > frameFull {
			size = 0
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if err := flush(); err != nil {
		return err
	}
	return writeFrame(w, nil)
}

// encode and decode call methods of the user's, GobEncode and its like.
func encode(enc *gob.Encoder, v any) (err error) {
	defer guard.Catch(&err, "encoding")
	return enc.Encode(v)
}

func decode(dec *gob.Decoder, v any) (err error) {
	defer guard.Catch(&err, "decoding")
	return dec.Decode(v)
}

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
	rest []byte
	over bool // the last frame was read
}

func (f *frames) next() ([]byte, error) {
	var head [8]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return nil, fmt.Errorf("%w: it is cut off", ErrCorrupt)
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > frameMost {
		return nil, fmt.Errorf("%w: a frame of %d bytes", ErrCorrupt, n)
	}
	var buf bytes.Buffer // grows with what is there, not with what is claimed
	if m, err := io.CopyN(&buf, f.r, int64(n)); err != nil {
		return nil, fmt.Errorf("%w: %d bytes of a frame of %d", ErrCorrupt, m, n)
	}
	if crc32.Checksum(buf.Bytes(), castagnoli) != binary.BigEndian.Uint32(head[4:]) {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrCorrupt)
	}
	f.over = n == 0
	return buf.Bytes(), nil
}

// Read reads contents up to the empty frame.
func (f *frames) Read(p []byte) (int, error) {
	for len(f.rest) == 0 {
		if f.over {
			return 0, io.EOF
		}
		var err error
		if f.rest, err = f.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

func load[K, V any](path string, i *info, insert func(K, V) error) (n int, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := verify(f, i); err != nil {
		return 0, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	r := &frames{r: bufio.NewReaderSize(f, 1<<16)}
	head, err := r.next()
	if err != nil {
		return 0, err
	}
	zeros := bytes.HasPrefix(head, []byte(fileMagic))
	for dec := gob.NewDecoder(r); ; {
		var list []pair[K, V]
		if err := decode(dec, &list); err == io.EOF {
			return n, nil
		} else if err != nil {
			return n, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if zeros {
			var found []zeroAt
			if err := dec.Decode(&found); err != nil {
				return n, fmt.Errorf("%w: %w", ErrCorrupt, err)
			}
			made := restorer{}
			for _, z := range found {
				if z.Row >= 0 && z.Row < len(list) {
					made.restore(reflect.ValueOf(&list[z.Row].V).Elem(), z.Path)
				}
			}
		}
		for _, p := range list {
			if err := insert(p.K, p.V); err != nil {
				return n, err
			}
			n++
		}
	}
}

// verify reads a whole file without looking at the rows.
func verify(f io.Reader, i *info) error {
	r := &frames{r: bufio.NewReaderSize(f, 1<<16)}
	head, err := r.next()
	if err != nil {
		return err
	}
	magic := firstMagic
	if bytes.HasPrefix(head, []byte(fileMagic)) {
		magic = fileMagic
	}
	if !bytes.HasPrefix(head, []byte(magic)) {
		return fmt.Errorf("%w: it is not a table of a version that this program knows", ErrCorrupt)
	}
	if string(head) != heading(magic, i) {
		return fmt.Errorf("%w: the file has %q", ErrTableType, head[len(magic):])
	}
	for !r.over {
		if _, err := r.next(); err != nil {
			return err
		}
	}
	if _, err := r.r.ReadByte(); err != io.EOF {
		return fmt.Errorf("%w: something follows its end", ErrCorrupt)
	}
	return nil
}
