// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

func init() {
	banyan.RegisterCall[upgradeQuery]("banyan_db_upgrade")
	banyan.RegisterCall[removeQuery]("banyan_db_remove")
	banyan.RegisterCall[checkRemoveQuery]("banyan_db_check_remove")
	banyan.RegisterCall[recoverQuery]("banyan_db_recover")
	banyan.RegisterCall[beginEmptyQuery]("banyan_db_begin_empty")
	banyan.RegisterType[Recovery]("#{}")
	banyan.RegisterType[RecoveredGroup]("#{}")
}

// Upgrade is db.Inspector.Upgrade.
func (d DB) Upgrade(ctx context.Context) error {
	_, err := banyan.Call(ctx, d.server(), upgradeQuery{})
	return err
}

type upgradeQuery struct{}

func (upgradeQuery) Call(b DatabaseBackend, self *banyan.Self) (bool, error) {
	return b.Upgrade(self)
}

func (upgradeQuery) Audit() audit.Action { return audit.Action{Name: "db upgrade"} }

// Remove is db.Inspector.Remove.
func (d DB) Remove(ctx context.Context, node banyan.Atom, opts ...banyan.CallOption) error {
	_, err := banyan.Call(ctx, d.server(), removeQuery{node}, opts...)
	return err
}

type removeQuery struct{ Node banyan.Atom }

func (q removeQuery) Call(b DatabaseBackend, self *banyan.Self) (bool, error) {
	return b.Remove(self, q.Node)
}

func (q removeQuery) Audit() audit.Action {
	return audit.Action{Name: "db remove", Object: string(q.Node)}
}

// CanRemove is db.Inspector.CanRemove.
func (d DB) CanRemove(ctx context.Context, node banyan.Atom) error {
	_, err := banyan.Call(ctx, d.server(), checkRemoveQuery{node})
	return err
}

type checkRemoveQuery struct{ Node banyan.Atom }

func (q checkRemoveQuery) Call(b DatabaseBackend, self *banyan.Self) (bool, error) {
	return b.CheckRemove(self, q.Node)
}

// Recovery is db.Recovery, which documents the fields.
type Recovery struct {
	Database string
	Lost     []string
	Groups   []RecoveredGroup
	Done     bool
	Empty    []RecoveredGroup
}

// RecoveredGroup is db.RecoveredGroup.
type RecoveredGroup struct {
	Group, Last uint64
	Tables      []string
}

// Recover is db.Inspector.Recover.
func (d DB) Recover(ctx context.Context, confirm string) (Recovery, error) {
	return banyan.Call(ctx, d.server(), recoverQuery{confirm})
}

type recoverQuery struct{ Confirm string }

func (q recoverQuery) Call(b DatabaseBackend, self *banyan.Self) (Recovery, error) {
	return b.Recover(self, q.Confirm)
}

func (q recoverQuery) Audit() audit.Action { return recoverAction(q.Confirm, "") }

// BeginEmpty is db.Inspector.BeginEmpty.
func (d DB) BeginEmpty(ctx context.Context, confirm string) (Recovery, error) {
	return banyan.Call(ctx, d.server(), beginEmptyQuery{confirm})
}

type beginEmptyQuery struct{ Confirm string }

func (q beginEmptyQuery) Call(b DatabaseBackend, self *banyan.Self) (Recovery, error) {
	return b.BeginEmpty(self, q.Confirm)
}

func (q beginEmptyQuery) Audit() audit.Action {
	return recoverAction(q.Confirm, "lost groups begin empty")
}

func recoverAction(confirm, detail string) audit.Action {
	if confirm == "" { // a dry run
		return audit.Action{}
	}
	return audit.Action{Name: "db recover", Detail: detail}
}
