// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/txwork"
)

// A post or job of a transaction belongs to one attempt at it:
//
//  1. While the function runs, any goroutine may add work. That only appends to a list: a Tx is for one goroutine.
//  2. When the function has returned, its goroutine writes the rows of the work, and commits. Late work waits.
//  3. Each work gets the outcome. From then on, the context is an ordinary one if the attempt has committed, and
//     refuses work if not.

type workPhase uint8

const (
	workUnused workPhase = iota // the function has not begun
	workOpen
	workClosed // the outcome is not known yet
	workCommitted
	workFailed
)

// maxWorkBytes bounds the work that waits for one attempt.
const maxWorkBytes = 64 << 20

// attemptWork is the work of one attempt.
type attemptWork struct {
	adding sync.WaitGroup // the calls of Join that have found it open

	mu       sync.Mutex // a leaf
	phase    workPhase
	list     []addedWork
	size     int
	releases []func()      // see OnRollback
	settled  chan struct{} // nil unless late work waits for the outcome
}

type addedWork struct {
	txwork.Work
	in       *nesting // nil for the outermost function
	replaced bool
}

func (w addedWork) dropped() bool { return w.replaced || w.in.rolledBack() }

// nestingKey is the context key of a *nesting.
type nestingKey struct{}

// nesting is one nested Update or View. Work belongs to the nesting of its context, and not to the one that is running,
// which may be unrelated to the goroutine that adds it.
type nesting struct {
	tx     *Tx
	parent *nesting
	failed atomic.Bool
}

// nestingOf returns the nesting of tx that ctx belongs to, or nil.
func (tx *Tx) nestingOf(ctx context.Context) *nesting {
	if n, _ := ctx.Value(nestingKey{}).(*nesting); n != nil && n.tx == tx {
		return n
	}
	return nil
}

func (n *nesting) rolledBack() bool { return n != nil && (n.failed.Load() || n.parent.rolledBack()) }

var errNotCommitted = fmt.Errorf("its context belongs to a transaction that is not known to have committed: "+
	"use the context that was passed to Update: %w", ErrTxDone)

// Join adds the result of build to the running transaction of ctx, or else to that of the calling goroutine. writable
// says that this is an Update of home, which may be nil. Join reports false if there is no such transaction. It waits
// for one that is committing. Any goroutine may call it.
func (internals) Join(ctx context.Context, home *DB, build func(tx *Tx, writable bool) (txwork.Work, error)) (bool, error) {
	here := runningHere()
	for from := ctx; ; {
		tx, _ := from.Value(txKey{}).(*Tx)
		if tx == nil {
			return here.joinHere(ctx, home, build)
		}
		in := tx.nestingOf(from)
		if in.rolledBack() {
			return true, errNotCommitted
		}
		if here != nil && here != tx && here.readOnly { // the View may run again, and passes its work on afterwards
			return here.joinHere(ctx, home, build)
		}
		switch phase, err := tx.work.enter(ctx); {
		case err != nil:
			return true, err
		case phase == workOpen:
			return true, tx.addWork(in, home, build)
		case phase == workFailed:
			return true, errNotCommitted
		case !tx.readOnly:
			return here.joinHere(ctx, home, build)
		}
		from = tx.ctx // a View that could not join an Update may still be inside it
	}
}

// joinHere is Join for the result of runningHere, which may be nil. The work belongs to the nesting that is running.
func (tx *Tx) joinHere(ctx context.Context, home *DB, build func(*Tx, bool) (txwork.Work, error)) (bool, error) {
	if tx == nil {
		return false, nil
	}
	if _, err := tx.work.enter(ctx); err != nil { // it is open while its function runs
		return true, err
	}
	return true, tx.addWork(tx.nested.nesting, home, build)
}

// enter returns the phase, which is not workClosed. After workOpen, the caller must call adding.Done.
func (w *attemptWork) enter(ctx context.Context) (workPhase, error) {
	w.mu.Lock()
	phase := w.phase
	if phase == workOpen {
		w.adding.Add(1)
	}
	if phase == workClosed && w.settled == nil {
		w.settled = make(chan struct{})
	}
	settled := w.settled
	w.mu.Unlock()
	if phase != workClosed {
		return phase, nil
	}
	select {
	case <-settled:
		return w.enter(ctx)
	case <-ctx.Done():
		return phase, ctx.Err()
	}
}

func (tx *Tx) addWork(in *nesting, home *DB, build func(*Tx, bool) (txwork.Work, error)) error {
	w := &tx.work
	defer w.adding.Done()
	work, err := build(tx, tx.db == home && !tx.readOnly)
	if err != nil || work.Write == nil && work.Finish == nil {
		return err
	}
	w.mu.Lock()
	fits := w.size+work.Size <= maxWorkBytes
	if fits {
		w.size += work.Size
		w.list = append(w.list, addedWork{Work: work, in: in})
	}
	w.mu.Unlock()
	if fits {
		return nil
	}
	if work.Finish != nil {
		_ = work.Finish(txwork.Outcome{State: txwork.RolledBack}) // the error below says more
	}
	return fmt.Errorf("db: %w: its posts and jobs have more than %d MiB: add them after it", ErrTooLarge, maxWorkBytes>>20)
}

// IsUpdate reports whether tx may write.
func (internals) IsUpdate(tx *Tx) bool { return !tx.readOnly }

// IsOf reports whether tx has the data of d, which may be nil. In a test, tx may be of another node of the cluster.
func (internals) IsOf(tx *Tx, d *DB) bool {
	if d == nil {
		return false
	}
	id := databaseOf(d).identity()
	return id != 0 && id == databaseOf(tx.db).identity()
}

// identity tells the data of a cluster from that of all others. It is 0 if there is none.
func (d *database) identity() uint64 {
	if d.server != nil {
		return d.server.rpc.cluster
	}
	return d.cluster()
}

// OnRollback calls f when the attempt is over, unless it is known to have committed. Call it from the function of tx,
// or from that of Join.
func (internals) OnRollback(tx *Tx, f func()) {
	tx.work.mu.Lock()
	defer tx.work.mu.Unlock()
	tx.work.releases = append(tx.work.releases, f)
}

// UnlessRolledBack calls f when the attempt is over, if it may have committed. Call it as OnRollback.
func (internals) UnlessRolledBack(tx *Tx, f func()) {
	work := txwork.Work{Write: func() error { return nil }}
	work.Finish = func(o txwork.Outcome) error {
		if o.State != txwork.RolledBack {
			f()
		}
		return nil
	}
	tx.work.mu.Lock()
	defer tx.work.mu.Unlock()
	tx.work.list = append(tx.work.list, addedWork{Work: work})
}

func (w *attemptWork) open() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.phase = workOpen
}

// close ends the adding of work. After that, only the goroutine of the transaction uses the lists.
func (w *attemptWork) close() {
	w.mu.Lock()
	w.phase = workClosed
	w.mu.Unlock()
	w.adding.Wait()
	var taken map[string]bool
	for i, work := range slices.Backward(w.list) {
		switch {
		case work.Name == "" || work.in.rolledBack():
		case taken[work.Name]:
			w.list[i].replaced = true
		case work.Replaces && taken == nil:
			taken = map[string]bool{work.Name: true}
		case work.Replaces:
			taken[work.Name] = true
		}
	}
}

func (w *attemptWork) write() error {
	for _, work := range w.list {
		if work.Write == nil || work.dropped() {
			continue
		}
		if err := work.Write(); err != nil {
			return err
		}
	}
	return nil
}

// needsOutcome reports whether there is work that is not a part of the commit.
func (w *attemptWork) needsOutcome() bool {
	return slices.ContainsFunc(w.list, func(work addedWork) bool { return work.Write == nil && !work.dropped() })
}

// finish gives the outcome to all work, and returns its errors.
func (w *attemptWork) finish(state txwork.State) error {
	if state != txwork.Committed {
		for _, release := range slices.Backward(w.releases) {
			release()
		}
	}
	w.mu.Lock()
	w.phase = workFailed
	if state == txwork.Committed {
		w.phase = workCommitted
	}
	if w.settled != nil {
		close(w.settled)
	}
	list := w.list
	w.list, w.releases = nil, nil // a context may keep the Tx
	w.mu.Unlock()
	if len(list) == 0 {
		return nil
	}
	var errs []error
	now := time.Now()
	for _, work := range list {
		outcome := txwork.Outcome{State: state, At: now}
		if work.dropped() {
			outcome.State = txwork.RolledBack
		}
		if work.Finish != nil {
			errs = append(errs, work.Finish(outcome))
		}
	}
	return errors.Join(errs...)
}

func knownState(out txn.Outcome, err error) txwork.State {
	if err == nil && out.Verdict == txn.Committed {
		return txwork.Committed
	}
	return txwork.RolledBack
}

// finishWork ends an attempt at an Update, and returns its result. That is a commit if an unknown outcome has turned
// out to be one.
func (d *database) finishWork(tx *Tx, out txn.Outcome, err error) (txn.Outcome, error) {
	state := knownState(out, err)
	// The function may have returned such an error of another transaction.
	if tx.submitted && (errors.Is(err, ErrUnknown) || errors.Is(err, ErrDead)) {
		state = txwork.Unknown
	}
	if unknown, ok := errors.AsType[*UnknownError](err); ok && state == txwork.Unknown && tx.work.needsOutcome() {
		// The caller's context may have expired, and that may be why the outcome is unknown.
		switch committed, failed := d.Outcome(context.Background(), unknown.ID); {
		case failed == nil && committed:
			state = txwork.Committed
			out, err = txn.Outcome{Verdict: txn.Committed}, nil
		case failed == nil:
			state = txwork.RolledBack
		}
	}
	if failed := tx.work.finish(state); failed != nil {
		d.logger().Error("post or job of a transaction was not stored", "error", failed)
	}
	return out, err
}
