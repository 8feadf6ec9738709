// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"

	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/ops"
)

// These requests of Remote are recorded in the audit trail.

// stateAction is the action of a request that replaces a state.
func stateAction(name, object string) audit.Action {
	a := ops.EntityAction(name, object)
	a.Causes = append(a.Causes, ErrChanged, ErrTaken, ErrInvalidState)
	return a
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

func (m logQuery) Audit() audit.Action {
	if !m.JSON { // the program's own read
		return audit.Action{}
	}
	return audit.Action{Name: "entity log", Object: m.Kind + "/" + m.Query.Key, Detail: m.Query.Log, Polled: true}
}
