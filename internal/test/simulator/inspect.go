// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// inspect runs the commands that only read, while everything else continues. They must neither fail without a fault
// nor change an outcome.
func (o operator) inspect(a *Action) error {
	const key = "k0"
	r, ctx, b := o.remote, o.ctx, o.node.build
	errs := []error{
		errorOf(r.List(ctx)),
		errorOf(o.place.Entities(ctx, 3)),
		errorOf(o.place.AllEntities(ctx, 3)),
		errorOf(o.place.Entity(ctx, account, key)),
		errorOf(r.Explain(ctx, account+"/"+key)),
		errorOf(o.place.Get(ctx, account, key)),
		errorOf(o.place.Indexes(ctx, account)),
		errorOf(o.place.Logs(ctx, account)),
		errorOf(o.place.Consumers(ctx)),
		errorOf(o.place.Jobs(ctx)),
		errorOf(o.place.Outbox(ctx)),
		errorOf(b.accounts.kind.Where(ctx, key)),
		r.Export(ctx, account, io.Discard),
		o.node.service.Placer.Ready(),
		errorOf(collect(r.Keys(ctx, account, "k", ""))),
		errorOf(o.place.Latencies(ctx, true)),
		errorOf(o.place.Keys(ctx, ops.KeysQuery{Kind: account, Prefix: "k", Limit: 10})),
		errorOf(ops.Through().Health(ctx)),
		o.scanTables(),
	}
	_, _, err := o.place.Work(ctx, ops.WorkFilter{}, 100)
	errs = append(errs, err)
	if o.plan.uses[journal] {
		_, _, err := r.Log(ctx, account, journal, key, "", 10, place.Newest)
		errs = append(errs, err, errorOf(o.place.LogPage(ctx, ops.LogQuery{Kind: account, Key: key, Log: journal, Limit: 10})))
	}
	if o.plan.uses[hub] {
		errs = append(errs, errorOf(r.Explain(ctx, hub)))
	}
	if o.plan.uses[desk] {
		errs = append(errs, errorOf(b.tree.Explain(ctx, "")))
	}
	if o.plan.uses[order] && placeInternals.Declared(ctx, runsKind) {
		_, _, err := workflow.List(ctx, "", "", 20)
		errs = append(errs, err)
		_, _, err = workflow.Find(ctx, workflow.Filter{Workflow: order, Children: true}, "", 20)
		errs = append(errs, err)
	}
	var backup bytes.Buffer
	if a.N%2 == 0 {
		if err := o.backUp(&backup); err != nil {
			return errors.Join(append(errs, err)...)
		}
		errs = append(errs, listBackup(backup.Bytes()), o.checkStates(backup.Bytes()))
	}
	return errors.Join(errs...)
}

var placeInternals = friend.Of[place.Placer]()

// scanTables is "banyan db scan", for the first rows of each table.
func (o operator) scanTables() error {
	const most = 200
	database := db.At(nodeAtom(o.node.number))
	tables, err := database.Tables(o.ctx)
	for _, table := range tables {
		rows := 0
		err = errors.Join(err, database.Rows(o.ctx, table.Name, "", "", func(db.RowText) bool {
			rows++
			return rows < most
		}))
	}
	return err
}

// checkStates is the flag -check-state of a service. It must accept the build that is running.
func (o operator) checkStates(backup []byte) error {
	copied, err := db.Open("")
	if err != nil {
		return err
	}
	defer copied.Close()
	if err := copied.Restore(o.ctx, bytes.NewReader(backup)); err != nil {
		return err
	}
	var errs []error
	b := o.node.build
	_, err = placeInternals.CheckStates(o.ctx, copied, b.placed, func(f placehook.Finding) {
		if !f.Warning {
			errs = append(errs, fmt.Errorf("check of %s/%s: %w", f.Name, f.Key, f.Err))
		}
	})
	workErr := placeInternals.Work(o.ctx, copied, b.placed, func(work placehook.Work) {
		if work.Missing != "" && !b.incomplete(o.plan) {
			errs = append(errs, fmt.Errorf("%s of %s lacks %q", work.What, work.Owner, work.Missing))
		}
	})
	return errors.Join(append(errs, err, workErr)...)
}

func errorOf[T any](_ T, err error) error { return err }

// listBackup is "banyan backup" with its subcommands.
func listBackup(backup []byte) error {
	kinds, err := placeInternals.BackupKinds(bytes.NewReader(backup))
	if err != nil || kinds[account] == 0 {
		return err
	}
	listed := 0
	for e, err := range place.ReadBackup(bytes.NewReader(backup), account, nil) {
		if err != nil {
			return err
		}
		if len(e.JSON()) == 0 || e.Size() == 0 {
			return fmt.Errorf("the backup shows no state for %s, with the reminders %v", e.Key, e.Reminders())
		}
		listed++
	}
	if listed != kinds[account] {
		return fmt.Errorf("the backup lists %d accounts, and counts %d", listed, kinds[account])
	}
	return nil
}
