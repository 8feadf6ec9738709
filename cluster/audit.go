// SPDX-License-Identifier: Apache-2.0

package cluster

import "github.com/banyan-go/banyan/internal/audit"

func (m drainQuery) Audit() audit.Action {
	if m.Leave {
		return audit.Action{Name: "node drain", Detail: "and leave"}
	}
	return audit.Action{Name: "node drain"}
}

func (undrainQuery) Audit() audit.Action { return audit.Action{Name: "node undrain"} }

func (m forgetQuery) Audit() audit.Action {
	return audit.Action{Name: "node forget", Object: string(m.Name)}
}
