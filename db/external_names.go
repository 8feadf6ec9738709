// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/lease"
	"github.com/banyan-go/banyan/db/internal/liveness"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// Each node keeps a copy of the names and lives on an external engine. It reads them again when it has changed them,
// when another node says that it has, and when the digest of a renewal differs.

func init() { banyan.RegisterCast[namesChanged]("%banyan_db_names_changed") }

type namesChanged struct{}

func (namesChanged) Cast(d *rpcServer, _ *banyan.Self) error {
	if s := d.m.db.server; s != nil {
		signal(s.leases.stale)
	}
	return nil
}

// wrote is called for each row that this node has committed.
func (l *serverLeases) wrote(table uint32) {
	if table == namesTable.core.id || table == livesTable.core.id {
		signal(l.stale)
		signal(l.news)
	}
}

func (l *serverLeases) announce() {
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-l.news:
			l.tellPeers()
		}
	}
}

// tellPeers is best effort: a node that misses it notices with its next renewal.
func (l *serverLeases) tellPeers() {
	node := l.s.rpc.node
	ctx := banyan.NoConnect(banyan.NoWait(node.Context(context.Background())))
	for _, peer := range l.known() {
		if name := banyan.Atom(peer.Node); name != node.Name() {
			_ = banyan.Cast(ctx, banyan.At[*rpcServer](rpcName, name), namesChanged{})
		}
	}
}

// reloadPause lets changes that come in a burst share a reload.
const reloadPause = 5 * time.Millisecond

func (l *serverLeases) follow() {
	sweep := time.NewTicker(time.Second)
	defer sweep.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-sweep.C:
			l.s.rpc.transfers.drop(0, transferIdle)
			continue
		case <-l.stale:
		}
		ctx, cancel := context.WithTimeout(l.ctx, patience)
		err := l.load(ctx)
		if err == nil {
			err = l.bury(ctx)
		}
		cancel()
		pause := reloadPause
		if err != nil {
			pause = l.every
			signal(l.stale)
		}
		backoff.Sleep(l.ctx, pause)
	}
}

// loadingNames marks the context of the view of load.
type loadingNames struct{}

// load replaces the copy, and reports the lives that have ended.
func (l *serverLeases) load(ctx context.Context) error {
	select {
	case l.loading <- struct{}{}: // so that an older snapshot cannot replace a newer one
		defer func() { <-l.loading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	d := l.s.db
	var lives map[uint64]liveness.Row
	var names map[string]cachedName
	err := d.view(context.WithValue(ctx, loadingNames{}, true), func(tx *Tx) error {
		lives, names = map[uint64]liveness.Row{}, map[string]cachedName{}
		steps, err := stepsOf(tx)
		if err != nil {
			return err
		}
		if d.version() < newestVersion { // an upgrade also writes the tokens, which causes a load
			if err := l.s.readVersion(tx); err != nil {
				return err
			}
		}
		v := tx.parts[txn.MetaGroup].view
		if err := inView(ctx, livesTable, v, func(r Row[uint64, liveness.Row], _ uint64) { lives[r.Key] = r.Value }); err != nil {
			return err
		}
		return inView(ctx, namesTable, v, func(r Row[string, nameRow], version uint64) {
			names[r.Key] = cachedName{r.Value, steps.token(version)}
		})
	})
	if err != nil {
		return err
	}
	before := l.page.Swap(&lives) // first: a name of a life that is not known yet would count as free
	d.names.mu.Lock()
	d.names.rows = names
	d.names.mu.Unlock()
	if before != nil {
		var downs []Down
		for id, was := range *before {
			if now, ok := lives[id]; was.State == liveness.Up && (!ok || now.State != liveness.Up) {
				downs = append(downs, Down{banyan.Atom(was.Name), id, now.State == liveness.Left, now.Why})
			}
		}
		if len(downs) > 0 {
			d.downs.tell(downs)
		}
	}
	d.names.changes.tell()
	return nil
}

// bury ends the lives that have no lease, and deletes the oldest of those that have ended.
func (l *serverLeases) bury(ctx context.Context) error {
	var orphans, ended []uint64
	has := func(leases []external.Lease, id uint64) bool {
		return slices.ContainsFunc(leases, func(x external.Lease) bool { return x.ID == id })
	}
	lives := *l.page.Load()
	for _, id := range slices.Sorted(maps.Keys(lives)) {
		if lives[id].State != liveness.Up {
			ended = append(ended, id)
		} else if !has(l.known(), id) {
			orphans = append(orphans, id)
		}
	}
	var errs []error
	if len(orphans) > 0 {
		leases, err := l.s.engine.Leases(ctx) // after the lives were read, because a lease is older than its life
		if err != nil {
			return err
		}
		for _, id := range orphans {
			if !has(leases, id) {
				errs = append(errs, book{l.s.db}.End(ctx, lease.Life{Node: id, Inc: id}, liveness.Down, "its lease expired"))
			}
		}
	}
	if len(ended) > 2*keptLives {
		errs = append(errs, l.s.db.update(ctx, func(tx *Tx) (err error) {
			for _, id := range ended[:len(ended)-keptLives] {
				err = errors.Join(err, livesTable.Delete(tx, id), buildsTable.Delete(tx, id))
			}
			return err
		}))
	}
	return errors.Join(errs...)
}

// forgetSessions deletes old sessions every hour, on one node.
func (l *serverLeases) forgetSessions() {
	for l.s.db.rest(l.ctx, time.Hour) == nil {
		for more := l.sweeps(); more; {
			if err := l.s.retry(l.ctx, func(ctx context.Context) (err error) {
				more, err = l.s.engine.Sweep(ctx)
				return err
			}); err != nil && l.ctx.Err() == nil {
				logqueue.Of(l.s.rpc.node).Warn("cannot delete old sessions", "error", err)
			}
		}
	}
}

// sweeps reports whether this node deletes the names of ended lives. The oldest one does.
func (l *serverLeases) sweeps() bool {
	leases := l.known()
	return len(leases) > 0 && leases[0].ID == l.Term()
}
