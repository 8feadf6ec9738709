// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan/internal/logqueue"
)

// renewTokens is called when a Store refuses a valid token, because it has higher ones of an earlier database. It
// raises the tokens to the clock, and gives up the node's name to get a new token. It does so once for each name,
// because a store that is ahead of the clock would go on refusing.
func (t *tenure) renewTokens(d *declaration) {
	p, name := t.p, d.key()
	if t.tree != nil {
		name = agentKey(p.node.Name())
	}
	if _, done := p.renewed.LoadOrStore(name, true); done {
		return
	}
	logqueue.Of(p.node).Warn("a store has the tokens of an earlier database, raising tokens", "name", t.name)
	p.work.Go(func() {
		ctx, cancel := context.WithTimeout(p.node.Context(p.life), patience)
		defer cancel()
		err := p.store.RaiseTokens(ctx)
		if err == nil {
			err = p.names.Unregister(ctx, name)
		}
		if err != nil {
			p.renewed.Delete(name)
		}
	})
}
