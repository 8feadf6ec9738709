// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// restoreLook is how often a node looks whether another one has restored the backup.
const restoreLook = 200 * time.Millisecond

// restore makes the tables of a backup in a database that has none, before place makes its own. The first node of
// -nodes does it, and the others wait: two would be in each other's way. With -restore -, all wait for the command.
func (s *Service) restore(ctx context.Context, c *config) error {
	log, first := logqueue.Of(s.Node), c.members()[0]
	for told := false; ; told = true {
		if c.postgres != "" { // there are no founders
			first = banyan.Atom(dbHooks.Oldest(s.DB))
		}
		there, err := s.hasTables(ctx)
		var restored int64
		if err == nil && there {
			restored, err = dbHooks.RestoredAt(ctx, s.DB)
		}
		switch {
		case err != nil && (ctx.Err() != nil || !errors.Is(err, db.ErrNoQuorum)):
			return fmt.Errorf("-restore: %w", err)
		case err == nil && restored != 0 && told:
			log.Info("backup restored")
			return nil
		case err == nil && there:
			if err := checkRestored(restored, c.restoreSource); err != nil {
				return fmt.Errorf("-restore %s: %w: to restore, use an empty -data on all nodes (on Kubernetes, scale to 0 and "+
					"delete the volume claims), or an empty PostgreSQL database; to keep the data, remove the setting", c.restore, err)
			}
			log.Info("database has been restored already", "at", time.UnixMicro(restored))
			return nil
		case c.restore == "-":
			if !told {
				log.Info(`waiting for "banyan db restore"`)
			}
		case err == nil && first == s.Node.Name():
			return s.restoreFrom(ctx, c.restoreSource, c.restorePaused)
		case !told:
			log.Info("waiting for the first node to restore the backup", "first", first)
		}
		if !backoff.Sleep(ctx, restoreLook) {
			return ctx.Err()
		}
	}
}

// checkRestored fails if a database with tables cannot be the result of restoring source. restored is when it was
// restored, in Unix microseconds, or 0.
func checkRestored(restored int64, source backupset.Source) error {
	if restored == 0 {
		return errors.New("the database already has tables, which are not from a backup")
	}
	if at := time.UnixMicro(restored); source.Gap(backupset.Point{Time: at}) > 0 {
		return fmt.Errorf("the database already has tables, and was restored at %s, earlier than -restore-before",
			at.UTC().Format(time.RFC3339))
	}
	return nil
}

// hasTables reports whether there are tables, other than those that a restore has begun.
func (s *Service) hasTables(ctx context.Context) (bool, error) {
	list, err := s.DB.Tables(ctx)
	for _, t := range list {
		if !t.HalfRestored() {
			return true, err
		}
	}
	return false, err
}

func (s *Service) restoreFrom(ctx context.Context, source backupset.Source, paused bool) error {
	name := source.Location
	f, point, err := source.Open(ctx)
	if err != nil {
		return fmt.Errorf("-restore %s: %w", name, err)
	}
	defer f.Close()
	if err := source.CheckGap(point, "-restore-before"); err != nil {
		return fmt.Errorf("-restore %s: %w", name, err)
	}
	if !point.Time.IsZero() {
		logqueue.Of(s.Node).Info("restoring backup", "name", point.Name(), "taken", point.Time)
	}
	began := time.Now()
	var backup io.Reader = f
	if paused {
		backup, err = placeHooks.PausedBackup(f)
	}
	if err == nil {
		err = s.DB.Restore(ctx, backup)
	}
	if errors.Is(err, db.ErrExists) {
		return fmt.Errorf("-restore %s: nothing was restored because a node created tables first: stop all nodes, "+
			"and start them with -restore and an empty -data (on Kubernetes, delete the volume claims): %w", name, err)
	}
	if err != nil {
		return fmt.Errorf("-restore %s: %w", name, err)
	}
	if there, err := s.hasTables(ctx); err != nil || !there { // others would wait for ever
		return errors.Join(fmt.Errorf("-restore %s: it has no tables: start without -restore", name), err)
	}
	logqueue.Of(s.Node).Info("backup restored", "file", name, "took", time.Since(began), "paused", paused,
		"advice", `if the service has workflows, send the lost signals again, then run "banyan workflow accept-timeouts"`)
	if paused {
		logqueue.Of(s.Node).Info("restored work is paused", "advice", `check "banyan job pending", then run "banyan job resume --all"`)
	}
	return nil
}
