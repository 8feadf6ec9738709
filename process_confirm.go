// SPDX-License-Identifier: Apache-2.0

package banyan

// BeforeReply has f called on the server's own turn whenever a handler has returned, before the reply of a call goes
// out: what f has written down, the caller can rely on. An error of f ends the server with that reason, and the call
// with it: its caller gets a ProcessError. A deferred reply (see Defer) does not wait for f. Only for servers.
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
