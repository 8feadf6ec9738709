// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

// These requests of Remote are recorded in the audit trail.

// stateAction is an action whose errors may quote a state.
func stateAction(name, object string) audit.Action {
	return audit.Action{Name: name, Object: object, Causes: []error{ErrChanged, ErrTaken, ErrInvalidState, ErrProtected,
		ErrInvalidEntityKey, ErrNotStarted, ErrNowhere, banyan.ErrTimeout, context.DeadlineExceeded}}
}

func (m setQuery) Audit() audit.Action { return stateAction("entity set", m.Kind+"/"+m.Replace.Key) }

func (m restoreQuery) Audit() audit.Action {
	if m.DryRun {
		a := stateAction("entity diff", m.Kind)
		a.Polled = true
		return a
	}
	return stateAction("entity restore", m.Kind+"/"+m.Restore.Key)
}

func (m restoreLogQuery) Audit() audit.Action {
	a := stateAction("entity restore", m.Kind+"/"+m.Put.Key)
	a.Detail = fmt.Sprintf("%d log entries", len(m.Put.Entries))
	return a
}

func (m deleteQuery) Audit() audit.Action {
	if m.Prune {
		return stateAction("entity prune", m.Kind)
	}
	return stateAction("entity delete", m.Kind+"/"+m.Key)
}

func (m exportQuery) Audit() audit.Action {
	a := stateAction("entity export", m.Kind)
	a.Continues, a.Cancels = m.ID != 0, m.Stop
	return a
}

func (p exportPiece) Unfinished() bool { return p.ID != 0 }

func (m logQuery) Audit() audit.Action {
	if !m.JSON { // the program's own read
		return audit.Action{}
	}
	return audit.Action{Name: "entity log", Object: m.Kind + "/" + m.Query.Key, Detail: m.Query.Log, Polled: true}
}

func (m reshardQuery) Audit() audit.Action {
	if m.Shards == 0 {
		return audit.Action{}
	}
	return audit.Action{Name: "entity reshard", Object: m.Kind, Detail: fmt.Sprintf("to %d shards", m.Shards)}
}
