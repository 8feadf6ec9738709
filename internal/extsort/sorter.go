// SPDX-License-Identifier: Apache-2.0

package extsort

import (
	"bufio"
	"cmp"
	"encoding/gob"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
)

// Sorter sorts values that encoding/gob can encode. It must be closed.
type Sorter[T any] struct {
	Compare func(a, b T) int
	// Memory is the size at which values are written to the file as a sorted run. Merging needs one value of each run.
	Memory int

	pending []T
	size    int
	file    *os.File
	ends    []int64 // of the runs
}

// Add adds a value that occupies size bytes.
func (s *Sorter[T]) Add(v T, size int) error {
	s.pending = append(s.pending, v)
	s.size += size
	if s.size < s.Memory {
		return nil
	}
	return s.spill()
}

func (s *Sorter[T]) spill() error {
	if err := s.writeRun(); err != nil {
		return fmt.Errorf("%w: set TMPDIR to a writable directory with free space", err)
	}
	clear(s.pending)
	s.pending, s.size = s.pending[:0], 0
	return nil
}

func (s *Sorter[T]) writeRun() (err error) {
	if s.file == nil {
		s.file, err = os.CreateTemp("", "banyan-sort-")
		if err != nil {
			return err
		}
		_ = os.Remove(s.file.Name()) // so that a crash leaves no data; on Windows, Close does it
	}
	slices.SortFunc(s.pending, s.Compare)
	out := bufio.NewWriterSize(s.file, 64<<10)
	encoder := gob.NewEncoder(out)
	for i := range s.pending {
		if err := encoder.Encode(&s.pending[i]); err != nil {
			return err
		}
	}
	if err := out.Flush(); err != nil {
		return err
	}
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.ends = append(s.ends, end)
	return err
}

// All yields the values in order. An error is the last element.
func (s *Sorter[T]) All() iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		if s.file != nil {
			if err := s.merge(yield); err != nil {
				yield(*new(T), err)
			}
			return
		}
		slices.SortFunc(s.pending, s.Compare)
		for _, v := range s.pending {
			if !yield(v, nil) {
				return
			}
		}
	}
}

func (s *Sorter[T]) merge(yield func(T, error) bool) error {
	type run struct {
		first T
		rest  *gob.Decoder
	}
	var runs []*run // by their first values
	advance := func(d *gob.Decoder) error {
		r := &run{rest: d}
		if err := d.Decode(&r.first); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("read %s: %w", s.file.Name(), err)
		}
		i, _ := slices.BinarySearchFunc(runs, r, func(a, b *run) int { return s.Compare(a.first, b.first) })
		runs = slices.Insert(runs, i, r)
		return nil
	}
	err := s.spill()
	var start int64
	for _, end := range s.ends {
		err = cmp.Or(err, advance(gob.NewDecoder(io.NewSectionReader(s.file, start, end-start))))
		start = end
	}
	for err == nil && len(runs) > 0 && yield(runs[0].first, nil) {
		rest := runs[0].rest
		runs = slices.Delete(runs, 0, 1)
		err = advance(rest)
	}
	return err
}

// Close deletes the temporary file.
func (s *Sorter[T]) Close() {
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
		_ = os.Remove(s.file.Name())
	}
}
