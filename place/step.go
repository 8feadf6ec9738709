// SPDX-License-Identifier: Apache-2.0

package place

// step reports a point at which servicetest.EveryCrash may kill this node. If it does, then on return the node is off
// the network, its placed processes are killed, and none of its tenures is valid. So a step belongs ahead of the check
// of the tenure that guards an effect. The caller must not hold the lock of an activation or a tenure.
func (p *Placer) step(what, name string) {
	if p.steps != nil {
		p.steps(what, name, p.halt)
	}
}

// halt invalidates all tenures, and then kills their processes. A kill can lead to another step, and so to another
// call of halt, which finds nothing left to do.
func (p *Placer) halt() {
	var halted []*tenure
	for _, a := range p.placed.all() {
		if t := a.tenure; !t.lost.Swap(true) {
			halted = append(halted, t)
		}
	}
	for _, t := range halted {
		t.killActivations()
	}
}

// stepAfterCommit reports the result of a save, if it has succeeded.
func (a *activation) stepAfterCommit(err error) {
	if err == nil {
		a.tenure.p.step("after commit", a.name)
	}
}

// stepBeforeSend reports that a held output is about to leave.
func (a *activation) stepBeforeSend(o output) {
	switch o.reply.(type) {
	case *heldTimers, heldForPost:
		return
	}
	if o.reply != nil {
		a.tenure.p.step("before reply", a.name)
	} else {
		a.tenure.p.step("before cast", a.name)
	}
}
