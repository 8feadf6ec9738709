// SPDX-License-Identifier: Apache-2.0

package banyan

// noteUse reports a message that the server has handled, unless it came from one of its timers or from the runtime.
func (p *Self) noteUse(e *envelope) {
	ofTimer := e.rec == tickRecord || e.rec.kind != kindCall && e.gen == timerCast
	if ofTimer || e.rec == doRecord || e.rec == systemRecord() {
		return
	}
	p.mu.Lock()
	var onUse func()
	if p.ext != nil {
		onUse = p.ext.onUse
	}
	p.mu.Unlock()
	if onUse != nil {
		onUse()
	}
}

// OnUse is the spawn option that has f called on a server's turn, after each message that is not of its own timers.
func (internals) OnUse(f func()) SpawnOption {
	return spawnOption(func(c *spawnConfig) { c.onUse = f })
}
