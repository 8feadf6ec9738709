// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// A store that has failed is replaced while readers use it. A read that has begun keeps the old store open. After
// Release, Reader returns the failure. View cannot fail, so it reads the successor.

// Retire names the store that replaces this one. It must precede Release.
func (s *Store) Retire(successor *Store) { s.successor.Store(successor) }

// View reads the state of one moment. Close it, after its iterators. It must not be called after Close. A caller that
// combines the view with anything else that it knows of this store must check afterwards that it was not replaced.
func (s *Store) View() *pebble.Snapshot {
	if s.Enter() == nil {
		defer s.Leave()
	} else if next := s.successor.Load(); next != nil {
		return next.View()
	}
	return s.db.NewSnapshot()
}

// Reader reads single keys of the newest state. Its iterators do not keep a failed store open: use those of a View.
func (s *Store) Reader() pebble.Reader { return newest{s} }

type newest struct{ s *Store }

func (n newest) Get(key []byte) ([]byte, io.Closer, error) {
	s := n.s
	if err := s.Enter(); err != nil {
		return nil, nil, err
	}
	value, closer, err := s.db.Get(key)
	if err != nil {
		s.Leave()
		return nil, nil, err
	}
	return value, &heldValue{closer, s}, nil
}

func (n newest) NewIter(o *pebble.IterOptions) (*pebble.Iterator, error) { return n.s.db.NewIter(o) }

func (n newest) NewIterWithContext(ctx context.Context, o *pebble.IterOptions) (*pebble.Iterator, error) {
	return n.s.db.NewIterWithContext(ctx, o)
}

func (newest) Close() error { return nil }

// heldValue keeps the store open while a value points into its memory.
type heldValue struct {
	closer io.Closer
	s      *Store
}

func (h *heldValue) Close() error {
	defer h.s.Leave()
	return h.closer.Close()
}

// Abandon gives the store up: see [disk.Life.Abandon].
func (s *Store) Abandon() error {
	err := s.Life.Abandon()
	s.stopReclaimer()
	return err
}

// Release frees a store that was abandoned: see [disk.Life.Release]. Nobody may add to an Import any more.
func (s *Store) Release() (done bool) {
	s.imports.discard()
	return s.Life.Release()
}

// Close closes the store, also one that has failed. Nobody may add to an Import any more.
func (s *Store) Close() error {
	s.stopReclaimer()
	s.imports.discard()
	return s.Life.Close()
}
