// SPDX-License-Identifier: Apache-2.0

package liveness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/banyan-go/banyan/db/internal/lease"
)

// watch is the goroutine that reads the book.
func (k *Keeper) watch() {
	t := k.cfg.Doze.NewTimer(lookEvery)
	defer t.Stop()
	changed, quick := k.cfg.Changed, quickLooks
	for calm := 0; ; calm++ {
		if k.look(); calm < looks || k.cfg.Changed == nil {
			k.prove()
		}
		if calm < looks || k.cfg.Changed == nil || k.life.Load() == nil {
			t.Reset(lookEvery)
		} else {
			t.Reset(k.cfg.Doze.Align(restEvery))
		}
		select {
		case <-k.ctx.Done():
			return
		case <-t.C:
			changed, quick = k.cfg.Changed, quickLooks
		case <-changed: // what was told may not be there yet
			calm = 0
			if quick--; quick == 0 {
				changed = nil // the book changes all the time: the next look is soon enough
			}
		}
	}
}

func (k *Keeper) look() {
	known := uint64(0)
	before := k.page.Load()
	if before != nil {
		known = before.At
	}
	page, err := k.cfg.Book.Read(k.ctx, known)
	if err != nil {
		return // no replica is here yet, or the store is dead, which ends everything else too
	}
	leading, voters := k.cfg.Book.Led()
	k.do(func(now lease.Time) {
		k.core.Lead(leading)
		if leading && voters != nil {
			k.core.Want(voters)
		}
		if page != nil {
			k.core.Learn(now, page.view())
		}
	})
	if page != nil {
		k.page.Store(page)
		k.declaredDown(page)
		k.cfg.Tick(k)
		if list := page.since(before); len(list) > 0 && k.cfg.Tell != nil {
			k.cfg.Tell(list)
		}
	}
	if k.life.Load() == nil {
		select {
		case k.homeless <- struct{}{}:
		default:
		}
	}
}

// declaredDown looks whether this node's own life is over, and gives it up then: live begins another one.
func (k *Keeper) declaredDown(page *Page) {
	mine := k.life.Load()
	if mine == nil || !page.Over(*mine) {
		return
	}
	k.logProblem(slog.LevelError, "db: this node was declared down, and has lost its leases",
		"incarnation", mine.Inc, "why", page.Rows[mine.Node].Why)
	k.life.Store(nil)
	k.do(func(now lease.Time) { k.core.Hold(now, lease.Life{}) })
}

// prove looks whether processes of this machine have ended.
func (k *Keeper) prove() {
	page := k.page.Load()
	if page == nil || k.proof.row.Machine == "" {
		return
	}
	for n, r := range page.Rows {
		if n == k.cfg.Node || r.State != Up || r.Lock.Machine != k.proof.row.Machine || !r.Lock.dead() {
			continue
		}
		k.cfg.Book.Ended(n)
		k.writes.begin(fmt.Sprint("proof ", n, " ", r.Inc), func(ctx context.Context) error {
			return k.cfg.Book.End(ctx, lease.Life{Node: n, Inc: r.Inc}, Down, "its process has exited")
		})
	}
}

// propose carries a proposal to the book. If that fails the core makes it again.
func (k *Keeper) propose(p lease.Proposal) {
	k.writes.begin(fmt.Sprintf("%+v", p), func(ctx context.Context) error { return k.cfg.Book.CarryOut(ctx, p) })
}

// live is the goroutine that has this node admitted, again when its life was declared over.
func (k *Keeper) live() {
	for said := ""; ; {
		// Without a page the node knows no voters: it could send no heartbeat, and would be declared down for that.
		if page := k.page.Load(); k.life.Load() == nil && page != nil && !page.gone(k.cfg.Node) && !k.resigned.Load() {
			life, err := k.cfg.Book.Admit(k.ctx, k.cfg.Node, k.cfg.Name, k.proof.row, page.Conf.Version)
			switch {
			case err == nil:
				said = ""
				k.life.Store(&life)
				k.do(func(now lease.Time) { k.core.Hold(now, life) })
			case errors.Is(err, ErrBehind): // for a moment
			case k.ctx.Err() == nil && err.Error() != said && k.hasNames():
				said = err.Error()
				k.cfg.Log.Warn("db: no lease yet, retrying", "error", err)
			}
		}
		select {
		case <-k.ctx.Done():
			return
		case <-k.homeless:
		}
	}
}
