// SPDX-License-Identifier: Apache-2.0

package ets

import trail "github.com/banyan-go/banyan/internal/audit" // the tests have a function audit

func (m openText) Audit() trail.Action {
	return trail.Action{Name: "table scan", Object: string(m.Table), Polled: true}
}
