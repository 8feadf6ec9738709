// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/backupfile"
)

const (
	zstdMagic = "\x28\xb5\x2f\xfd"
	window    = 1 << 20
	// fanIn is how many backups a merge has open.
	fanIn = 16
)

// Put stores what write produces, compressed if the point is in a chain, and reads it back. It returns the stored size.
// When ctx is done, the writes of write fail, even if the store hangs.
func Put(ctx context.Context, s backup.Store, p Point, write func(io.Writer) error) (size int64, err error) {
	sent, stored := crc32.NewIEEE(), crc32.NewIEEE()
	var incomplete error // a store may take it for the end of the data
	r := produce(ctx, func(_ context.Context, w io.Writer) (err error) {
		defer func() { incomplete = err }()
		w = io.MultiWriter(w, sent)
		if p.Chain == "" {
			return write(w)
		}
		return compress(w, write)
	})
	if err := errors.Join(s.Put(ctx, p.Name(), r), r.Close()); err != nil {
		return 0, err
	}
	r, err = s.Get(ctx, p.Name())
	if err == nil {
		defer r.Close()
		size, err = io.Copy(stored, r)
	}
	switch {
	case incomplete != nil:
		err = incomplete
	case err != nil, stored.Sum32() == sent.Sum32():
	case p.Chain == "" && Verify(ctx, s, p) == nil:
		// Another node has replaced it with an intact backup of the same second, and may have deleted the older ones.
	default:
		err = errors.New("it differs from what was written")
	}
	if err != nil { // it must not count as a backup
		return 0, errors.Join(fmt.Errorf("verify %s: %w", p.Name(), err), s.Delete(ctx, p.Name()))
	}
	return size, nil
}

// Verify reads a full backup, and checks that it is complete and undamaged.
func Verify(ctx context.Context, s backup.Store, p Point) error {
	if err := merge(ctx, io.Discard, []located{{s, p.Name()}}); err != nil {
		return fmt.Errorf("verify %w", err) // it begins with the name
	}
	return nil
}

func compress(w io.Writer, write func(io.Writer) error) error {
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	if err == nil {
		err = write(z)
	}
	if err != nil {
		return err
	}
	return z.Close()
}

type readCloser struct {
	io.Reader
	close func()
}

func (r readCloser) Close() error {
	r.close()
	return nil
}

// produce returns what write produces on another goroutine. Close stops that goroutine, and waits for it.
func produce(ctx context.Context, write func(context.Context, io.Writer) error) io.ReadCloser {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(write(ctx, w))
	}()
	return readCloser{r, func() { cancel(); <-done }}
}

// Decompress returns the backup in r, whether it is compressed or not.
func Decompress(r io.Reader) (io.Reader, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	switch magic, err := in.Peek(len(zstdMagic)); {
	case err != nil && err != io.EOF:
		return nil, err
	case string(magic) != zstdMagic:
		return in, nil
	}
	// A decoder without concurrency starts no goroutine, and need not be closed.
	var unreadable error
	z, err := zstd.NewReader(readerFunc(func(b []byte) (n int, _ error) {
		n, unreadable = in.Read(b)
		return n, unreadable
	}), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20))
	return readerFunc(func(b []byte) (int, error) {
		n, err := z.Read(b)
		if err != nil && err != io.EOF && (unreadable == nil || unreadable == io.EOF) {
			err = fmt.Errorf("%w: it is damaged or truncated: %v", backupfile.ErrInvalid, err)
		}
		return n, err
	}), err
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

func openObject(ctx context.Context, s backup.Store, name string) (io.ReadCloser, error) {
	object, err := s.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = object.Close() }) // interrupts a read from a pipe
	r := readCloser{close: func() {
		if stop() {
			_ = object.Close() // it was only read
		}
	}}
	r.Reader, err = Decompress(object)
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// located is an object with its store.
type located struct {
	store backup.Store
	name  string
}

// openChain merges a chain. It first combines many increments in temporary files, so that the full backup is read once.
func openChain(ctx context.Context, s backup.Store, chain []Point) io.ReadCloser {
	return produce(ctx, func(ctx context.Context, w io.Writer) error {
		var increments []located
		for _, p := range chain[1:] {
			increments = append(increments, located{s, p.Name()})
		}
		// Even a few are copied first: a download that is read as slowly as the full backup would time out.
		for first := len(increments) > 0; first || len(increments) >= fanIn; first = false {
			dir, err := os.MkdirTemp("", "banyan-restore-")
			if err != nil {
				return fmt.Errorf("%w: set TMPDIR to a writable directory", err)
			}
			defer os.RemoveAll(dir)
			increments, err = combine(ctx, Dir(dir), increments)
			if err != nil {
				return err
			}
		}
		return merge(ctx, w, append([]located{{s, chain[0].Name()}}, increments...))
	})
}

func combine(ctx context.Context, dir Dir, increments []located) (combined []located, _ error) {
	for group := range slices.Chunk(increments, fanIn) {
		name := group[len(group)-1].name
		r := produce(ctx, func(ctx context.Context, w io.Writer) error {
			return compress(w, func(w io.Writer) error { return merge(ctx, w, group) })
		})
		if err := errors.Join(dir.Put(ctx, name, r), r.Close()); err != nil {
			return nil, err
		}
		combined = append(combined, located{dir, name})
	}
	return combined, nil
}

func merge(ctx context.Context, w io.Writer, objects []located) error {
	readers := make([]*backupfile.Reader, len(objects))
	for i, o := range objects {
		r, err := openObject(ctx, o.store, o.name)
		if err == nil {
			defer r.Close()
			readers[i], err = backupfile.NewReader(r)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", o.name, err)
		}
	}
	err := backupfile.Merge(w, readers...)
	for i, r := range readers {
		if r.Err() != nil {
			return fmt.Errorf("%s: %w", objects[i].name, r.Err())
		}
	}
	return err
}
