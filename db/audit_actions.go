// SPDX-License-Identifier: Apache-2.0

package db

import "github.com/banyan-go/banyan/internal/audit"

// These requests of Inspector are recorded in the audit trail.

func (q textCall) Audit() audit.Action {
	if q.One {
		return audit.Action{Name: "db get", Object: q.Table + "/" + q.Key, Polled: true}
	}
	return audit.Action{Name: "db scan", Object: q.Table, Polled: true}
}

func (q staleTextCall) Audit() audit.Action { return textCall(q).Audit() }

func (q backupCall) Audit() audit.Action {
	return audit.Action{Name: "db backup", Continues: q.ID != 0}
}

func (q restoreCall) Audit() audit.Action {
	return audit.Action{Name: "db restore", Continues: q.ID != 0}
}

func (a pieceAnswer) Unfinished() bool { return !a.End }

func (compactCall) Audit() audit.Action { return audit.Action{Name: "db compact"} }

func (upgradeCall) Audit() audit.Action { return audit.Action{Name: "db upgrade"} }

func (q removeCall) Audit() audit.Action {
	return audit.Action{Name: "db remove", Object: string(q.Node)}
}

func (q recoverCall) Audit() audit.Action { return recoverAction(q.Confirm, "") }

func (q beginEmptyCall) Audit() audit.Action {
	return recoverAction(q.Confirm, "lost groups begin empty")
}

func recoverAction(confirm, detail string) audit.Action {
	if confirm == "" { // a dry run
		return audit.Action{}
	}
	return audit.Action{Name: "db recover", Detail: detail}
}
