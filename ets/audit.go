// SPDX-License-Identifier: Apache-2.0

package ets

import "github.com/banyan-go/banyan/internal/audit"

func (m openText) Audit() audit.Action {
	return audit.Action{Name: "table scan", Object: string(m.Table), Polled: true}
}
