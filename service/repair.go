// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/sysmon"
)

// replicaDamaged is raised from the discovery of a damaged file until the files that the repair has kept are deleted.
const replicaDamaged sysmon.Kind = "replica damaged"

// errRepair is the result of a service that has stopped so that its next start can repair the database.
var errRepair = errors.New("start the service again to repair its database")

// damageWatch follows the database's reports of damage.
type damageWatch struct {
	last    atomic.Pointer[db.Damage]
	changed chan struct{}
}

func watchDamage(m *sysmon.Monitor) *damageWatch {
	w := &damageWatch{changed: make(chan struct{}, 1)}
	m.AddSource(w.readings)
	return w
}

func (w *damageWatch) report(d db.Damage) {
	w.last.Store(&d)
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func (w *damageWatch) readings(time.Time) []sysmon.Reading {
	d := w.last.Load()
	if d == nil || d.Restart { // the next process raises the alarm
		return nil
	}
	if d.Kept != "" {
		if _, err := os.Stat(d.Kept); errors.Is(err, os.ErrNotExist) {
			return nil
		}
	}
	return []sysmon.Reading{{Kind: replicaDamaged, On: "database", Over: true, Text: d.Cause, Advice: d.Advice}}
}

func (w *damageWatch) needsRestart() bool {
	d := w.last.Load()
	return d != nil && d.Restart
}

// stopForRepair drains the node and calls stop when the database needs a restart. The function that it returns must
// be called after the database is closed, and returns errRepair in that case, unless the service was asked to stop.
func (s *Service) stopForRepair(ctx context.Context, w *damageWatch, stop func()) (result func() error) {
	go func() { // exits with ctx
		for !w.needsRestart() {
			select {
			case <-w.changed:
			case <-ctx.Done():
				return
			}
		}
		if s.ready.Load() && !s.alone() {
			s.quiesce(ctx)
		}
		stop()
	}()
	return func() error {
		if !w.needsRestart() || s.stopping() {
			return nil
		}
		logqueue.Of(s.Node).Warn("stopping to repair the database at the next start")
		return errRepair
	}
}

// restartProgram replaces the process with a new run of its program. It returns only if that fails, as on Windows.
func restartProgram() error {
	program, err := os.Executable()
	if err == nil {
		err = syscall.Exec(program, os.Args, os.Environ())
	}
	return fmt.Errorf("restart: %w", err)
}
