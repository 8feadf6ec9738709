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

func (m getQuery) Audit() audit.Action {
	a := stateAction("entity state", m.Kind+"/"+m.Key)
	if m.Export { // a record for each key would displace the rest of the trail
		a.Name, a.Object, a.Detail = "entity export", m.Kind, "key by key"
	}
	a.Polled = true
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

func (m duplicatesQuery) Audit() audit.Action {
	return audit.Action{Name: "entity duplicates", Object: m.Kind, Polled: true}
}

func (m reshardQuery) Audit() audit.Action {
	if m.Shards == 0 {
		return audit.Action{}
	}
	return audit.Action{Name: "entity reshard", Object: m.Kind, Detail: fmt.Sprintf("to %d shards", m.Shards)}
}

func (listLetters) Audit() audit.Action { return audit.Action{Name: "dead ls", Polled: true} }

func (m resolveLetter) Audit() audit.Action {
	if m.Retry {
		return audit.Action{Name: "dead retry", Object: m.ID}
	}
	return audit.Action{Name: "dead discard", Object: m.ID}
}

func (m workQuery) Audit() audit.Action {
	return audit.Action{Name: "job pending", Object: m.Filter.Name, Polled: true}
}

func (m pauseJobs) Audit() audit.Action {
	if m.Paused {
		return audit.Action{Name: "job pause", Object: m.Job}
	}
	return audit.Action{Name: "job resume", Object: m.Job}
}

func (m moveQuery) Audit() audit.Action {
	return audit.Action{Name: "place move", Object: m.Name, Detail: "to " + string(m.To)}
}

func (m askQuery) Audit() audit.Action {
	return audit.Action{Name: map[int]string{askStop: "place stop", askRestart: "place restart"}[m.What], Object: m.Name}
}
