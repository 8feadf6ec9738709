// SPDX-License-Identifier: Apache-2.0

package banyan

// BeforeReply returns an option that calls f in the server's process after each handler returns, and before the
// reply to a call is sent. A caller that gets a reply can therefore rely on whatever f has stored.
//
// If f returns an error, the server exits with that reason, and the caller gets a [ProcessError]. A deferred reply
// (see [Defer]) does not wait for f. The option applies only to servers.
func BeforeReply(f func(self *Self) error) SpawnOption {
	return spawnOption(func(c *spawnConfig) { c.confirm = f })
}

// confirm calls the function of BeforeReply, and reports whether the server goes on.
func (p *Self) confirm() bool {
	p.mu.Lock()
	r := p.ext
	p.mu.Unlock()
	if r == nil || r.formerGate != nil { // killed
		return false
	}
	err := r.confirm(p)
	if err != nil {
		p.fate(err)
	}
	return err == nil
}
