// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

func (o operator) backUp(to io.Writer) error {
	return db.At(nodeAtom(o.node.number)).Backup(o.ctx, to)
}

// restoreLater takes a backup, lets the programs continue for a while, and calls restore.
func (o operator) restoreLater(a *Action, cluster bool, restoreFrom func([]byte, *restore) error) error {
	began := now()
	var backup bytes.Buffer
	if err := o.backUp(&backup); err != nil {
		return err
	}
	sleep(a.For)
	return o.exclusively(func() error {
		o.mu.Lock()
		superseded := o.undone(account, began, never) // the backup may have what another restore has undone
		r := &restore{cluster: cluster, lost: period{from: began, to: never}, restoring: now(), restored: never}
		if !superseded {
			o.restores = append(o.restores, r)
		}
		o.mu.Unlock()
		if superseded {
			return nil
		}
		defer o.locked(func() { r.lost.to = now() })
		return restoreFrom(backup.Bytes(), r)
	})
}

// restoreKeys restores all accounts, as docs/backups.md advises for keys that have called each other. An even N
// restores their reminders too.
func (o operator) restoreKeys(a *Action) error {
	return o.restoreLater(a, false, func(backup []byte, r *restore) (failed error) {
		reminders := a.N%2 == 0
		if reminders { // as the command does
			name := placehook.RemindersOf + account
			failed = o.retrying(func(o operator) error { return o.remote.PauseJobs(o.ctx, name) })
			defer func() {
				failed = errors.Join(failed, o.retrying(func(o operator) error { return o.remote.ResumeJobs(o.ctx, name) }))
			}()
		}
		defer o.locked(func() { r.restored = now() })
		errs := []error{failed}
		for e, err := range place.ReadBackup(bytes.NewReader(backup), account, nil) {
			if errors.Is(err, place.ErrNotStarted) { // it has no account
				break
			}
			if err != nil {
				return err
			}
			err = o.operate(o.node.number, func(o operator) error {
				return errorOf(o.remote.Restore(o.ctx, e, place.RestoreOptions{Reminders: reminders}))
			})
			o.tracef("restore of %s: %v", e.Key, err)
			if !errors.Is(err, place.ErrTaken) {
				errs = append(errs, err)
			}
			if err != nil && !errors.Is(err, place.ErrTaken) {
				o.locked(func() { r.failed = append(r.failed, e.Key) })
			}
		}
		err := errors.Join(errs...)
		if err != nil { // a request that has timed out may still take effect
			sleep(recovery)
		}
		return err
	})
}

// inspection is how long the operator looks at a cluster that was restored with its work paused.
const inspection = 8 * second

// clusterRestore is a backup that the nodes restore when they start. The first one does it.
type clusterRestore struct {
	backup []byte
	paused bool
	turn   chan struct{} // holds a value while a node tries
	done   bool          // guarded by turn
}

// restoreCluster loses all data, and starts the nodes from a backup. With an odd N, all work is paused for a while.
func (o operator) restoreCluster(a *Action) error {
	return o.restoreLater(a, true, func(backup []byte, _ *restore) error {
		defer o.during(&o.faults, a.Do)()
		paused := a.N%2 == 1
		members, unlock := o.lockAll()
		defer unlock()
		o.crashAll(members)
		o.mu.Lock()
		o.restoredPaused = paused
		o.restoring = &clusterRestore{backup: backup, paused: paused, turn: make(chan struct{}, 1)}
		for _, m := range o.machines[:o.scenario.Nodes] {
			if m.removed { // a new database needs all of its founders
				m.removed = false
				members = append(members, m)
			}
		}
		for _, r := range o.runs {
			r.canceled = false
		}
		clear(o.followed) // a cursor is not valid in another database
		o.mu.Unlock()
		for _, m := range members {
			m.disk.replace()
		}
		if o.scenario.Engine {
			o.server.Replace()
		}
		together(members, o.start)
		if paused {
			sleep(inspection)
			o.locked(func() { o.restoredPaused = false })
		}
		return o.retrying(operator.resumeAfterRestore)
	})
}

// restoreBeforeStart does what the flag -restore of a service does.
func (w *world) restoreBeforeStart(ctx context.Context, s *service.Service) (service.Running, error) {
	w.mu.Lock()
	r := w.restoring
	w.mu.Unlock()
	if r == nil {
		return nil, nil
	}
	r.turn <- struct{}{}
	defer func() { <-r.turn }()
	if r.done {
		return nil, nil
	}
	var backup io.Reader = bytes.NewReader(r.backup)
	if r.paused {
		backup = must(friend.Of[place.Placer]().PausedBackup(backup))
	}
	err := s.DB.Restore(ctx, backup)
	r.done = err == nil || errors.Is(err, db.ErrExists) // an earlier attempt has succeeded without learning of it
	return nil, err
}
