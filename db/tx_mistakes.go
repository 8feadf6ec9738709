// SPDX-License-Identifier: Apache-2.0

package db

import (
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// An Update inside the function of a transaction commits on its own unless it has that transaction's context, and so
// commits again each time that the function runs. Its context cannot reveal that, because unrelated transactions share
// contexts. Its goroutine does.

// userFunctions has the goroutines that are in a function which was passed to DB.Update or DB.View. Banyan's own
// updates use neither.
type userFunctions struct {
	stripes [61]goroutineSet // a prime, because the ids are aligned addresses
	warned  sync.Map         // the call sites, as FILE:LINE
}

type goroutineSet struct {
	mu  sync.Mutex
	ids []uintptr // once for each function that the goroutine is in
}

func (u *userFunctions) setOf(id uintptr) *goroutineSet {
	return &u.stripes[id%uintptr(len(u.stripes))]
}

// run calls fn, and counts the goroutine meanwhile.
func (u *userFunctions) run(tx *Tx, fn func(*Tx) error) error {
	id := tx.runner.Load()
	s := u.setOf(id)
	s.mu.Lock()
	s.ids = append(s.ids, id)
	s.mu.Unlock()
	defer s.remove(id)
	return fn(tx)
}

func (s *goroutineSet) remove(id uintptr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.ids, id)
	s.ids = slices.Delete(s.ids, i, i+1)
}

func (u *userFunctions) has(id uintptr) bool {
	s := u.setOf(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.ids, id)
}

// warnIfNested is called by DB.Update for a transaction of its own.
func (d *database) warnIfNested() {
	if !d.functions.has(goid.ID()) {
		return
	}
	_, file, line, _ := runtime.Caller(2)
	site := fmt.Sprintf("%s:%d", file, line)
	if _, warned := d.functions.warned.LoadOrStore(site, true); !warned {
		d.logger().Warn("nested Update commits on its own, each time that the outer function runs", "at", site,
			"remedy", "pass it tx.Context() of the outer Update, or call it after the outer transaction")
	}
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
