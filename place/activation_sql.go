// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The server may reject a turn that has SQL statements, so such a turn shares its commit with no other: it waits for
// the earlier turns to be durable, and the next message waits for it. After a rejection the caller gets the server's
// error, and the process restarts from its stored state.

// sqlTurn is the last turn with statements. It is guarded by activation.mu.
type sqlTurn struct {
	turn     uint64
	rejected error // activation.failed, if the server has rejected them
}

// rejection returns the server's error, or nil. t may be nil.
func (t *sqlTurn) rejection() error {
	if t == nil {
		return nil
	}
	return t.rejected
}

var errNoSQL = fmt.Errorf("%w: this node uses the embedded database: pass postgres.Backend() to the service, and "+
	"start it with -postgres URL", errors.ErrUnsupported)

// SQLEngine returns the engine of the placed process self, or nil.
func (internals) SQLEngine(self context.Context) usersql.Engine {
	if a, _ := hooks.Sender(self).(*activation); a != nil {
		return a.tenure.p.store.SQL()
	}
	return nil
}

// QueueStatement adds a statement to the open turn of self.
func (internals) QueueStatement(self context.Context, r usersql.Request) error {
	a, _ := hooks.Sender(self).(*activation)
	if a == nil {
		return errors.New("postgres.Exec: call it from a handler of a placed process")
	}
	err := a.work().addStatement(r)
	if err != nil {
		err = fmt.Errorf("place: %s: postgres.Exec: %w", a.name, err)
		a.work().refuseTurn(err)
	}
	return err
}

func (w *turnWork) addStatement(r usersql.Request) error {
	a := w.a
	if phase, _ := a.status(); phase != running && phase != stopping {
		return errors.New("a constructor or Terminate cannot run statements: call it from a handler")
	}
	if _, err := writingTurn(a.self); err != nil {
		return err
	}
	if err := a.asTarget().checkRows("an SQL statement"); err != nil {
		return err
	}
	size := store.StatementSize(r.Statement)
	switch {
	case r.Err != nil:
		return r.Err
	case !w.fits(size):
		return fmt.Errorf("%w: the statements, posts and jobs of one turn can have %d MiB: run the rest in a later turn",
			ErrStateTooLarge, maxTurnItems>>20)
	case r.Stub != nil:
		w.itemsSize += size
		if err := r.Stub(); err != nil { // like a server, it answers after the handler has returned
			w.refuseTurn(fmt.Errorf("place: %s: postgres.Exec: %w", a.name, err))
		}
		return nil
	case a.tenure.p.store.SQL() == nil:
		return fmt.Errorf("%w, or use postgres.Stub in a test", errNoSQL)
	}
	w.changes.Statements = append(w.changes.Statements, r.Statement)
	w.itemsSize += size
	return nil
}

// awaitStatements waits for the commit of a turn with statements, and returns why the process must exit, or nil. A
// rejected turn that has no caller to tell counts as a crash, like a cast whose handler fails.
func (a *activation) awaitStatements(replied bool) error {
	_ = a.drain() // any other failure has interrupted the process
	a.mu.Lock()
	defer a.mu.Unlock()
	rejected := a.sql.rejection()
	if rejected != nil && replied {
		return banyan.Shutdown(errRestart)
	}
	return rejected
}

// reject records that the server has rejected the statements of the last turn. With mu held.
func (a *activation) reject(cause error) {
	a.saving, a.erased = false, false
	a.failed = fmt.Errorf("place: %s: %w", a.name, cause)
	a.sql.rejected = a.failed
	for i, o := range a.queue {
		if o.reply != nil && o.turn == a.sql.turn {
			a.queue[i].reply, a.queue[i].seq = replaced{o.reply, a.failed}, a.durable.seq
		}
	}
}
