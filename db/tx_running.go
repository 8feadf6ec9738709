// SPDX-License-Identifier: Apache-2.0

package db

import (
	"log/slog"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// What the function of a transaction starts must join that transaction, or it would take effect each time that the
// function runs. A context cannot always reveal the transaction, because the function may use the one that was passed
// to Update. Its goroutine does.
//
// Only DB.Update and DB.View record their goroutine, and only they look for it. Banyan's own transactions use neither,
// so they do not join a user's transaction, and no work joins them.

// userTxs has the transactions of all databases whose functions are running. The number of sets is a prime, because the
// ids of goroutines are aligned addresses.
var userTxs [61]runningSet

type runningSet struct {
	mu  sync.Mutex // a leaf
	txs []*Tx      // in the order in which their functions began
}

func runningSetOf(goroutine uintptr) *runningSet { return &userTxs[goroutine%uintptr(len(userTxs))] }

// runForUser calls a function that was passed to DB.Update or DB.View.
func (tx *Tx) runForUser(fn func(*Tx) error) error {
	s := runningSetOf(tx.runner.Load())
	s.mu.Lock()
	s.txs = append(s.txs, tx)
	s.mu.Unlock()
	defer s.remove(tx)
	return fn(tx)
}

func (s *runningSet) remove(tx *Tx) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.txs, tx)
	s.txs = slices.Delete(s.txs, i, i+1)
}

// runningHere returns the innermost transaction in whose function the calling goroutine is, or nil.
func runningHere() *Tx {
	id := goid.ID()
	s := runningSetOf(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tx := range slices.Backward(s.txs) {
		if tx.runner.Load() == id {
			return tx
		}
	}
	return nil
}

func (d *database) logger() *slog.Logger {
	switch {
	case d.server != nil:
		return logqueue.Of(d.server.rpc.node)
	case d.member != nil:
		return logqueue.Of(d.member.node)
	}
	return slog.Default()
}
