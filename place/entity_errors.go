// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
)

// lastErrors remembers why the entities of a kind have lately failed on this node, for operators.
type lastErrors struct{ recentMap[string, lastError] }

type lastError struct {
	text string
	at   int64
}

const maxLastErrors = 1024 // in each of the two maps

// note records the failure of an activation that has stopped, if it had one.
func (l *lastErrors) note(key string, a *activation) {
	err := cmp.Or(a.failed, a.reason)
	if !banyan.Abnormal(err) {
		return
	}
	e := lastError{fmt.Sprintf("%.1000s", guard.ErrorText(err)), a.clock().Now().UnixMicro()}
	l.put(key, e, maxLastErrors)
}

func (l *lastErrors) of(key string) (text string, at int64) {
	e, _ := l.get(key)
	return e.text, e.at
}
