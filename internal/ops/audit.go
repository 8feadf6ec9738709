// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/clip"
)

func (q actQuery) Audit() audit.Action {
	return audit.Action{Name: "proc " + clip.Prefix(string(q.Do), 20), Object: q.PID.String(), Detail: "by " + q.By}
}

func (q nodeActQuery) Audit() audit.Action {
	return audit.Action{Name: "node " + clip.Prefix(string(q.Do), 20), Object: string(q.Node), Detail: "requested by " + q.By}
}

func (q processQuery) Audit() audit.Action {
	if q.Aspects&WithState == 0 {
		return audit.Action{}
	}
	return audit.Action{Name: "proc state", Object: q.PID.String(), Polled: true}
}
